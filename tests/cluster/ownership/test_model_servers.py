"""The recipe for model servers, against an app that imitates their cache. interop/long_llama.py has the real one."""
import json

import conversations
from keyed import WAIT_SECONDS, App
from support import fetch

CHAT = "/v1/chat/completions"
CONTEXT = 10_000  # tokens of a prompt that the cache can serve


def common_length(one, other):
    """The length of the prefix that two texts share."""
    return next((index for index, (a, b) in enumerate(zip(one, other)) if a != b), min(len(one), len(other)))


class Model:
    """A character is a token. The cache has all earlier prompts with their answers, and serves the longest common beginning."""

    def __init__(self):
        self.cache = [""]

    def answer(self, method, _, body):
        if method == "GET":
            return {}, b'{"data": [{"id": "tiny"}]}'
        prompt = "".join(f"<{message['role']}>{message['content']}" for message in json.loads(body)["messages"]) + "<assistant>"
        cached, text = max(common_length(prompt[:CONTEXT], known) for known in self.cache), f"answer {len(prompt)}"
        self.cache.append(prompt + text)
        return {}, json.dumps({"text": text, "prompt_tokens": len(prompt), "cached_tokens": cached}).encode()


class ImitatedModelServers(conversations.Comparison):
    def start_servers(self):
        return [int(App(self, Model().answer).address.rpartition(":")[2]) for _ in range(3)]

    def ask(self, port, headers, fields):
        answer = fetch(port, CHAT, "POST", headers, json.dumps(fields, ensure_ascii=False).encode(), WAIT_SECONDS)
        self.assertEqual(answer.status, 200, answer.body)
        return answer.json() | {"served_by": answer["Ringside-Served-By"]}

    def play(self, *arguments):
        return conversations.play(self.ask, *arguments)

    def test_a_key_from_the_body_finds_as_much_in_the_cache_as_an_id_in_a_header(self):
        self.compare()

    def test_requests_without_a_conversation_are_served(self):
        port = self.behind_ringside(conversations.routes_of_the_guide())[0]
        self.assertEqual(fetch(port, "/v1/models", timeout=WAIT_SECONDS).json(), {"data": [{"id": "tiny"}]})
        self.ask(port, {}, {"messages": [{"role": "system", "content": conversations.SYSTEM}]})
        self.assertEqual(fetch(port, "/slots", timeout=WAIT_SECONDS)["Ringside-Error"], "no_route")

    def test_a_conversation_keeps_its_server_when_it_grows_beyond_what_is_searched(self):
        ports = self.behind_ringside(conversations.routes_of_the_guide())
        for number in range(3):
            messages = [*conversations.beginning(number)[1], {"role": "user", "content": conversations.question(number, 0)}]
            longer = [*messages, {"role": "assistant", "content": "yes"}, {"role": "user", "content": "picture " * 140_000}]
            hosts = []
            for each in (messages, longer):
                conversations.wait_idle(self.api_ports())
                hosts.append(self.ask(ports[number], {}, {"messages": each})["served_by"])
            self.assertEqual(hosts[1], hosts[0])
