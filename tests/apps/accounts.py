"""The app of counter.py with accounts beside its counters. usage: accounts.py API_PORT NAME PORT

  POST /transfer  {"to", "amount", "fails"}: debits the account, and sends the credit in the same turn. Answers with the transfer's number,
                  which counts the transfers between the two accounts. With "fails" the answer is 500, after the send.
  POST /credit    the message

An account has its balance, and the number and the sum of its transfers to and from each account. "wrong" has the first credits that did
not have the next number.
"""
import asyncio
import contextlib
import json
import sys

import counter

WRONG_KEPT = 5  # the value must fit a header


async def send(key, credit, chain):
    """Returns whether ringside has accepted the message."""
    body = json.dumps(credit)
    with contextlib.suppress(OSError):
        reader, writer = await asyncio.open_connection("127.0.0.1", int(sys.argv[1]))
        with contextlib.closing(writer):
            writer.write(f"POST /v1/send/{key}/credit HTTP/1.1\r\nHost: localhost\r\nRingside-Call-Chain: {chain}\r\nConnection: close\r\n"
                         f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
            return (await reader.read()).startswith(b"HTTP/1.1 202")
    return False


def book(totals, other, amount):
    """Returns the number of this transfer."""
    number, total = totals.get(other, (0, 0))
    totals[other] = number + 1, total + amount
    return number + 1


async def respond(method, path, fields, body):
    if path not in ("/transfer", "/credit"):
        return await counter.respond(method, path, fields, body)
    account = json.loads(fields.get("ringside-state", "{}")) or {"balance": 0, "to": {}, "from": {}, "wrong": []}
    order, status = json.loads(body), 200
    if path == "/transfer":
        account["balance"] -= order["amount"]
        number = book(account["to"], order["to"], order["amount"])
        if not await send(order["to"], {"number": number, "amount": order["amount"]}, fields["ringside-call-chain"]) or order["fails"]:
            status = 500
    else:
        account["balance"] += order["amount"]
        number = book(account["from"], fields["ringside-sender"], order["amount"])
        if number != order["number"] and sum(each[0] == fields["ringside-sender"] for each in account["wrong"]) < WRONG_KEPT:
            account["wrong"].append((fields["ringside-sender"], number, order["number"]))
    return f"HTTP/1.1 {status} Done\r\nRingside-State: {json.dumps(account)}\r\nContent-Length: {len(str(number))}\r\n\r\n{number}"


if __name__ == "__main__":
    asyncio.run(counter.main(respond))
