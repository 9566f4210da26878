"""An agent of Pydantic AI behind FastAPI. It has no code for a stop. usage: pydantic_agent.py NAME PORT

  POST /job             appends each token to the stream of the key `tokens:KEY`
  POST /chats/{id}/run  streams the tokens in its response

Both store the state `answered` when they respond. It needs RINGSIDE_ADDR, OPENAI_BASE_URL and OPENAI_API_KEY.
"""
import os
import sys

import httpx2
import uvicorn
from fastapi import FastAPI, Header, Response
from fastapi.responses import StreamingResponse
from pydantic_ai import Agent

app = FastAPI()
agent = Agent("openai-chat:fake")
ringside = httpx2.AsyncClient(base_url=os.environ["RINGSIDE_ADDR"], timeout=None)
ANSWERED = {"Ringside-State": "answered"}


@app.post("/job")
async def job(ringside_key: str = Header(), ringside_call_chain: str = Header()):
    headers = {"Content-Type": "text/plain", "Ringside-Call-Chain": ringside_call_chain}
    async with agent.run_stream("Which tea?") as result:
        async for text in result.stream_text(delta=True):
            appended = await ringside.post(f"/v1/stream/tokens:{ringside_key}", content=text, headers=headers)
            appended.raise_for_status()
    return Response(headers=ANSWERED)


@app.post("/chats/{id}/run")
async def run():
    async def tokens():
        async with agent.run_stream("Which tea?") as result:
            async for text in result.stream_text(delta=True):
                yield text

    return StreamingResponse(tokens(), media_type="text/plain", headers=ANSWERED)


uvicorn.run(app, port=int(sys.argv[2]), log_level="warning")
