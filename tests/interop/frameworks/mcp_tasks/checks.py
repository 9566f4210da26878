"""An MCP server without sessions: the calls for a book, their questions and their tasks reach one host, whichever client makes them."""
import subprocess

from hosts import WAIT_SECONDS, Hosts
from story import HERE, check, python

# With so many calls, a route that chooses hosts at random cannot pass by chance.
BOOKS = ["atlas", "bible", "comic", "diary", "essay", "thé", "two words"] * 3
STICKY = """option http-buffer-request
  balance hash req.body,json_query('$.params.arguments.book')
  stick-table type string len 64 size 1k
  stick match req.body,json_query('$.params.taskId')
  stick store-response res.body,json_query('$.result.taskId')"""

with Hosts(["node", HERE / "mcp_tasks/server.js"], "MCP server without sessions", STICKY) as hosts:
    script = ["node", HERE / "mcp_tasks/client.js", hosts.url]
    # The default client of TypeScript speaks the older revision, whose questions need a session. The SDK for Python has no tasks.
    clients = {"TypeScript": ([*script, "default"], ["find"]),
               "TypeScript with the new revision": ([*script, "new"], ["find", "lend", "print"]),
               "Python": ([*python("mcp2", "mcp_tasks/client.py"), hosts.url], ["find", "lend"])}
    places = {}
    for name, (command, tools) in clients.items():
        for tool in tools:
            results = subprocess.check_output([*command, tool, *BOOKS], encoding="utf-8", timeout=WAIT_SECONDS).splitlines()
            strays = {book: result for book, result in zip(BOOKS, results, strict=True) if places.setdefault(book, result) != result}
            check(f"{name}: `{tool}` ends at the host of its book", strays, {})
    check("the books are at several hosts", len({place.split()[0] for place in places.values()}) > 1)
    if not hosts.haproxy:
        check("a key has the plain name of its book", places["thé"].split()[1], "book:thé")
    check.end()
