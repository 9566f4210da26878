"""`client.py URL TOOL BOOK...`: calls the tool for each book with the default client of mcp 2, and prints a line with each result."""
import asyncio
import sys

from mcp import Client
from mcp.types import ElicitResult

url, tool, *books = sys.argv[1:]


async def agree(_context, _question):
    return ElicitResult(action="accept", content={"sure": True})


async def main():
    async with Client(f"{url}/mcp", elicitation_callback=agree) as client:
        for book in books:
            print((await client.call_tool(tool, {"book": book})).content[0].text)


asyncio.run(main())
