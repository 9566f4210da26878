"""`server.py HOST PORT`: counts the calls of each session."""
import sys
from weakref import WeakKeyDictionary

from mcp.server.fastmcp import Context, FastMCP

host, port = sys.argv[1:]
mcp, counts = FastMCP("counter", port=int(port), log_level="WARNING"), WeakKeyDictionary()


@mcp.tool()
async def more(ctx: Context) -> str:
    counts[ctx.session] = counts.get(ctx.session, 0) + 1
    return f"{host} {counts[ctx.session]}"


mcp.run("sse")
