"""An assistant whose answers survive a reload of the page, a deploy and a crash. config/guide/chat.md explains it.

    pip install fastapi httpx uvicorn
    ringside run -c assistant.yaml --state --listen-ingress 127.0.0.1:8080 -- uvicorn assistant:app --port {port}

Open http://localhost:8080/chats/7, ask something, and reload the page.
"""
import asyncio
import datetime
import itertools
import os
import time
from urllib.parse import quote

import httpx
from fastapi import Body, FastAPI, Header, Response

QUESTIONS_A_DAY = int(os.environ.get("QUESTIONS_A_DAY", 100))
PAGE = """<!doctype html><meta charset="utf-8"><title>Assistant</title>
<dl></dl><form><input autofocus required placeholder="Question"></form>
<script>
const list = document.querySelector("dl"), input = document.querySelector("input");
const add = (tag, fields) => list.append(Object.assign(document.createElement(tag), fields));
function show({id, question, begins, token}) {
  if (begins) document.getElementById(id).replaceChildren(); // drops the tokens of an attempt that has failed
  else if (token !== undefined) document.getElementById(id).append(token);
  else { add("dt", {textContent: question}); add("dd", {id}); }
}
function connect() {
  const events = new EventSource(location.pathname + "/events"); // connects again by itself, except after an error status
  list.replaceChildren();
  events.addEventListener("data", ({data}) => JSON.parse(data).forEach(show));
  events.onerror = () => events.readyState === EventSource.CLOSED && setTimeout(connect, 500);
}
document.querySelector("form").onsubmit = async (event) => {
  event.preventDefault();
  if ((await fetch(location.pathname, {method: "POST", body: input.value})).ok) input.value = "";
};
connect();
</script>"""
app = FastAPI()
ringside = httpx.AsyncClient(base_url=os.environ["RINGSIDE_ADDR"], timeout=None)  # ringside limits the time of each call


async def model(question):  # stands for the real one
    for word in f"You said {question}".split():
        await asyncio.sleep(0.3)
        yield word + " "


async def call(method, path, key, value, headers=None):  # the key in a header is percent-encoded, except for / ? # and the like
    response = await ringside.request(method, path.format(quote(key, safe="%")), json=value, headers=headers)
    response.raise_for_status()
    return response


@app.get("/chats/{id}")
def page():
    return Response(PAGE, media_type="text/html")


@app.get("/chats/{id}/events")
async def follow(ringside_key: str = Header()):  # a real app checks the login here
    await call("PUT", "/v1/stream/{}/events", ringside_key, [])
    return Response(headers={"Ringside-Stream": "events"})


@app.post("/chats/{id}", status_code=202)
async def ask(question: str = Body(), ringside_key: str = Header(), ringside_call_chain: str = Header()):
    user, turn = "eve", {"Ringside-Call-Chain": ringside_call_chain}  # a real app takes the user from the login
    allowed = await ringside.post(f"/v1/route/quota:{user}:{datetime.date.today()}/quota", headers=turn)
    if allowed.status_code != 204:
        return Response(status_code=allowed.status_code)
    # A delivery has its key's turn until it ends. So another key answers, and the conversation stays free.
    sent = await call("POST", "/v1/send/model:{}/answer", ringside_key, question, turn)
    await call("PUT", "/v1/stream/{}/events", ringside_key, [])
    await call("POST", "/v1/stream/{}/events", ringside_key, {"id": sent.json()["id"], "question": question}, turn)
    return sent.json()


@app.post("/answer")
async def answer(question: str = Body(), ringside_sender: str = Header(), ringside_message_id: str = Header()):
    # Each attempt may get other tokens from the model. Its epoch shuts out an earlier attempt that is still running.
    epoch, numbers = time.time_ns() // 1000, itertools.count()

    async def append(**event):  # joins no turn, so readers get it at once
        producer = {"Producer-Id": "model", "Producer-Epoch": str(epoch), "Producer-Seq": str(next(numbers))}
        await call("POST", "/v1/stream/{}/events", ringside_sender, {"id": ringside_message_id, **event}, producer)

    await append(begins=True)
    async for token in model(question):
        await append(token=token)


@app.post("/quota")
def quota(ringside_state: int = Header(0)):
    if ringside_state >= QUESTIONS_A_DAY:
        return Response(status_code=429)
    return Response(status_code=204, headers={"Ringside-State": str(ringside_state + 1), "Ringside-State-TTL": "2d"})
