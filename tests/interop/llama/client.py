"""Plays the conversations with the `openai` client, and prints their answers as JSON. Every second answer of a conversation is streamed.

usage: client.py JSON, which is a list of the arguments of conversations.play after the first
"""
import json
import pathlib
import sys

import openai

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "cluster"))
import conversations  # noqa: E402

ports, *others = json.loads(sys.argv[1])
# A retry would hide a request that has failed.
clients = {port: openai.OpenAI(base_url=f"http://127.0.0.1:{port}/v1", api_key="none", max_retries=0) for port in ports}


def ask(port, headers, fields):
    create = clients[port].chat.completions.with_raw_response.create
    if len(fields["messages"]) % 4 < 2:
        response = create(**fields, extra_headers=headers, stream=True, stream_options={"include_usage": True})
        chunks = list(response.parse())
        text, usage = "".join(choice.delta.content or "" for chunk in chunks for choice in chunk.choices), chunks[-1].usage
    else:
        response = create(**fields, extra_headers=headers)
        completion = response.parse()
        text, usage = completion.choices[0].message.content, completion.usage
    return {"text": text, "prompt_tokens": usage.prompt_tokens, "cached_tokens": usage.prompt_tokens_details.cached_tokens,
            "served_by": response.headers.get("Ringside-Served-By")}


print(json.dumps(conversations.play(ask, ports, *others)))
