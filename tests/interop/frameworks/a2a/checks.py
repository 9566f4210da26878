"""A2A over JSON-RPC: the ids of tasks and conversations are in the JSON of answers or events, and then in the JSON of requests."""
from hosts import Hosts
from story import HERE, check, python, story

# HAProxy waits for the whole answer, which is possible because these streams are short.
STICKY = "\n  ".join([
    "option http-buffer-request",
    *(f"http-request set-var(txn.id) req.body,json_query('$.params.{id}')" for id in ("id", "message.taskId", "message.contextId")),
    "use-server %[var(txn.id),map(/dev/null)] if { var(txn.id) -m found }",
    "http-response wait-for-body time 10s",
    *(f"http-response set-map(/dev/null) %[res.body,regsub(^data:,),json_query('$.result.{id}')] %[srv_name]"
      for id in ("task.id", "task.contextId", "message.contextId"))])

with Hosts(python("a2a", "a2a/app.py"), "A2A", STICKY) as hosts:
    story(hosts, ["node", HERE / "a2a/client.js"], notices=False)
    check.end()
