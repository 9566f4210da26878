"""Ten conversations with a language model, and the share of their prompt tokens that comes from the servers' caches.

ownership/test_model_servers.py plays them against an imitation, and interop/long_llama.py with the `openai` client against llama-server.
"""
import concurrent.futures
import itertools
import re
import sys

from support import BINARY, ROOT, Cluster, ClusterTest, fetch, free_port, wait_until

sys.path.append(str(ROOT / "tests" / "docs"))
from documents import blocks  # noqa: E402

COUNT, TURNS = 10, 6
HEADER_ROUTE = 'routes: [{match: "/v1/**", key: "{header:X-Conversation}"}]'
SYSTEM = "You are the assistant of a shop for tea. Answer briefly, and do not invent prices."


def routes_of_the_guide():
    return next(block.text for block in blocks("config/guide/how-to/agents.md") if block.name == "models.yaml")


def beginning(number):
    """The fields of a conversation's requests, and its messages before the first question. The kinds are: a system prompt that
    others share, no system prompt, a `developer` message, and a `prompt_cache_key`."""
    system = [{"role": "system", "content": SYSTEM}]
    return [({}, system), ({}, []), ({}, [{"role": "developer", "content": SYSTEM}]),
            ({"prompt_cache_key": f"chat-{number}"}, system)][number % 4]


def question(number, turn):
    """Short and long ones, with lines, quotes and letters that are not ASCII. Some are lists of parts."""
    text = f"{number}. customer, question {turn}:\n" + 'Is "gr\u00fcner Tee" in stock, and what does it cost? ' * (2 + 2 * (number % 3))
    return [{"type": "text", "text": text}] if number % 5 == 4 else text


def wait_idle(api_ports):
    """A member may count a request for a moment after its client has the answer. The next request would then spill."""
    busy = re.compile(rb"^ringside_(requests_in_flight|request_streams) [1-9]", re.MULTILINE)
    wait_until(lambda: not any(busy.search(fetch(port, "/metrics").body) for port in api_ports), 20, "no request is in flight")


def play(ask, ports, api_ports=(), ids=None, together=False):
    """Returns a list of answers for each conversation. `ask(port, headers, fields)` sends a request, and returns its `text`,
    `prompt_tokens`, `cached_tokens` and `served_by`. Each turn of a conversation goes to the next port. The conversations take turns,
    and wait until the members with `api_ports` are idle, unless they run `together`."""
    answers = [[] for _ in range(COUNT)]
    messages = [list(beginning(number)[1]) for number in range(COUNT)]

    def take_turn(number, turn):
        messages[number].append({"role": "user", "content": question(number, turn)})
        answer = ask(ports[(number + turn) % len(ports)], {"X-Conversation": ids[number]} if ids else {},
                     {"model": "tiny", "messages": messages[number], "max_tokens": 16, "temperature": 0, **beginning(number)[0]})
        messages[number].append({"role": "assistant", "content": answer["text"]})
        answers[number].append(answer)

    if together:
        with concurrent.futures.ThreadPoolExecutor(COUNT) as pool:
            list(pool.map(lambda number: [take_turn(number, turn) for turn in range(TURNS)], range(COUNT)))
    else:
        for turn, number in itertools.product(range(TURNS), range(COUNT)):
            wait_idle(api_ports)
            take_turn(number, turn)
    return answers


def total(answers, field):
    return sum(answer[field] for conversation in answers for answer in conversation)


def share(answers):
    return total(answers, "cached_tokens") / total(answers, "prompt_tokens")


def hosts_of(answers):
    return [[answer["served_by"] for answer in conversation] for conversation in answers]


class Comparison(ClusterTest):
    """A subclass has `start_servers()`, which returns the ports of three servers with empty caches, and `play`, which has the
    arguments of the function after the first."""

    def behind_ringside(self, routes):
        """New servers and their ringsides. Returns the ports for clients."""
        self.cluster.stop()
        self.cluster = Cluster(BINARY, self.folder)
        self.addCleanup(self.cluster.stop)
        config, ports = self.folder / "routes.yaml", [free_port() for _ in "abc"]
        config.write_text(routes)
        for name, app_port, port in zip("abc", self.start_servers(), ports):
            self.cluster.add(name, app_address=f"127.0.0.1:{app_port}", flags=["--config", config, "--listen-ingress", f"127.0.0.1:{port}"])
        self.cluster.start()
        self.cluster.wait_agreed()
        return ports

    def api_ports(self):
        return [host.api_port for host in self.cluster.hosts]

    def ids_at(self, homes):
        """An id for each conversation that has this owner. Conversations on one server share a system prompt and compete for
        slots, so only equal places make a fair comparison."""
        ids = (f"conversation-{number}" for number in itertools.count())
        return [next(each for each in ids if self.cluster.hosts[0].owner(each) == home) for home in homes]

    def compare(self):
        """Returns the server of each conversation."""
        by_body = self.play(self.behind_ringside(routes_of_the_guide()), self.api_ports())
        homes = [hosts[0] for hosts in hosts_of(by_body)]
        ports = self.behind_ringside(HEADER_ROUTE)
        by_header = self.play(ports, (), self.ids_at(homes))
        in_turn = self.play(self.start_servers())
        print(f"\nprompt tokens from the cache: {share(by_body):.1%} with the route of the guide, {share(by_header):.1%} with the id in a "
              f"header, {share(in_turn):.1%} with round robin; {total(by_body, 'prompt_tokens'):,} in all, servers {''.join(homes)}")
        self.assertEqual(hosts_of(by_body), [[home] * TURNS for home in homes])
        self.assertEqual(set(homes), set("abc"))
        self.assertGreater(len({homes[number] for number in range(COUNT) if number % 4 in (0, 2)}), 1, "a system prompt is no key")
        self.assertEqual(hosts_of(by_header), hosts_of(by_body))
        for field in ("prompt_tokens", "cached_tokens"):
            self.assertEqual(total(by_body, field), total(by_header, field), field)
        self.assertGreater(share(by_body), 1.5 * share(in_turn))
        return homes
