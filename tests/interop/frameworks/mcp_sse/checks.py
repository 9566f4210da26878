"""MCP's older transport, HTTP with SSE. The id is in the first event of the stream, and then in the query."""
from hosts import Hosts
from story import HERE, check, python, story

STICKY = """acl stream res.hdr(Content-Type) -m beg text/event-stream
  http-response wait-for-body time 1s at-least 60 if stream
  http-response set-map(/dev/null) %[res.body,field(2,=),bytes(0,32)] %[srv_name] if stream
  use-server %[query,field(2,=),bytes(0,32),map(/dev/null)] if { query -m found }"""

for server in (python("mcp1", "mcp_sse/server.py"), ["node", HERE / "mcp_sse/server.js"]):
    with Hosts(server, "MCP over SSE", STICKY) as hosts:
        story(hosts, ["node", HERE / "mcp_sse/client.js"], notices=False, streams=True)
check.end()
