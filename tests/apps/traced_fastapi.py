"""A FastAPI app whose spans OpenTelemetry's SDK exports. It counts POSTs in the state of their key.

  POST /count           adds one
  POST /count?hold=true the same, but only after POST /release
  GET /holding          whether a request is being held
"""
import asyncio

from fastapi import FastAPI, Header, Response
from opentelemetry import trace

app = FastAPI(telemetry={"auto_configure": True})
holding, released = asyncio.Event(), asyncio.Event()


@app.post("/count")
async def count(response: Response, hold: bool = False, ringside_state: int = Header(0)):
    with trace.get_tracer("counter").start_as_current_span("work"):
        if hold:
            holding.set()
            await released.wait()
        response.headers["Ringside-State"] = str(ringside_state + 1)
    return ringside_state + 1


@app.get("/holding")
async def is_holding():
    return holding.is_set()


@app.post("/release")
async def release():
    released.set()
