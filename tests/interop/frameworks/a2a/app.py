"""`app.py HOST PORT`: an agent that counts the messages of each conversation. Its tasks always ask for more input."""
import collections
import sys

import uvicorn
from a2a.helpers import new_task_from_user_message, new_text_message, new_text_part
from a2a.server.agent_execution import AgentExecutor
from a2a.server.request_handlers import DefaultRequestHandler
from a2a.server.routes import create_jsonrpc_routes
from a2a.server.tasks import InMemoryTaskStore, TaskUpdater
from a2a.types import AgentCapabilities, AgentCard
from starlette.applications import Starlette

host, port = sys.argv[1:]
counts = collections.Counter()


class Counter(AgentExecutor):
    async def execute(self, context, queue):
        counts[context.context_id] += 1
        text = f"{host} {counts[context.context_id]}"
        if context.get_user_input() == "no task":
            await queue.enqueue_event(new_text_message(text, context_id=context.context_id))
            return
        if not context.current_task:
            await queue.enqueue_event(new_task_from_user_message(context.message))
        task = TaskUpdater(queue, context.task_id, context.context_id)
        await task.requires_input(task.new_agent_message([new_text_part(text)]))

    async def cancel(self, context, queue):
        pass


card = AgentCard(name="counter", capabilities=AgentCapabilities(streaming=True))
routes = create_jsonrpc_routes(DefaultRequestHandler(Counter(), InMemoryTaskStore(), card), "/")
uvicorn.run(Starlette(routes=routes), port=int(port), log_level="warning")
