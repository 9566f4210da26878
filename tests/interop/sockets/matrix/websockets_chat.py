"""Python's websockets in a room of app.py. It prints what it hears, and says each line that is written to the named pipe.

usage: python3 websockets_chat.py URL PIPE
"""
import asyncio
import contextlib
import os
import sys

from websockets.asyncio.client import connect
from websockets.exceptions import ConnectionClosed


async def main(url, pipe):
    def say():
        for text in os.read(pipe, 4096).decode().splitlines():
            tasks.create_task(socket.send(text))

    async with asyncio.TaskGroup() as tasks:
        async for socket in connect(url):  # the library's way to reconnect
            asyncio.get_running_loop().add_reader(pipe, say)
            with contextlib.suppress(ConnectionClosed):
                async for line in socket:
                    print(line, flush=True)


asyncio.run(main(sys.argv[1], os.open(sys.argv[2], os.O_RDWR)))
