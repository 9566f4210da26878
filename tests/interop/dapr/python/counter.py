"""Counter: an actor written with Dapr's Python SDK. `counter.py serve` hosts it. `counter.py client` reads calls from its input, a
line METHOD ID [ARG] for each, and prints a line of JSON for the answer: {"result": ...} or {"error": "..."}."""
import asyncio
import json
import os
import sys
from contextlib import asynccontextmanager
from datetime import timedelta

from dapr.actor import Actor, ActorId, ActorInterface, ActorProxy, Remindable, actormethod
from dapr.actor.runtime.config import ActorReentrancyConfig, ActorRuntimeConfig
from dapr.actor.runtime.runtime import ActorRuntime


class CounterInterface(ActorInterface):
    @actormethod(name='Increment')
    async def increment(self, by: int) -> int: ...

    @actormethod(name='Get')
    async def get(self) -> int: ...

    @actormethod(name='Remind')
    async def remind(self, ms: int) -> None: ...

    @actormethod(name='Tick')
    async def tick(self, ms: int) -> None: ...

    @actormethod(name='Stop')
    async def stop(self) -> None: ...

    @actormethod(name='Seen')
    async def seen(self) -> dict: ...

    @actormethod(name='Fail')
    async def fail(self) -> None: ...

    @actormethod(name='Relay')
    async def relay(self, other: str) -> int: ...


class Counter(Actor, CounterInterface, Remindable):
    async def _value(self, key, default=0):
        found, value = await self._state_manager.try_get_state(key)
        return value if found else default

    async def _raise(self, key, by=1):
        value = await self._value(key) + by
        await self._state_manager.set_state(key, value)
        return value

    async def increment(self, by: int) -> int:
        return await self._raise('count', by)

    async def get(self) -> int:
        return await self._value('count')

    async def remind(self, ms: int) -> None:
        every = timedelta(milliseconds=ms)
        await self.register_reminder('r', json.dumps({'note': 'hello'}).encode(), every, every)

    async def receive_reminder(self, name, state, due_time, period, ttl=None) -> None:
        await self._raise('reminded')
        await self._state_manager.set_state('note', json.loads(state))

    async def tick(self, ms: int) -> None:
        every = timedelta(milliseconds=ms)
        await self.register_timer('t', self.on_tick, None, every, every)

    async def on_tick(self, _state) -> None:
        await self._raise('ticks')

    async def stop(self) -> None:
        await self.unregister_reminder('r')
        await self.unregister_timer('t')

    async def seen(self) -> dict:
        return {'reminded': await self._value('reminded'), 'ticks': await self._value('ticks'),
                'note': await self._value('note', None)}

    async def fail(self) -> None:
        raise RuntimeError('this counter is out of order')

    async def relay(self, other: str) -> int:
        return await ActorProxy.create('Counter', ActorId(other), CounterInterface).Increment(1)


def serve():
    import uvicorn
    from dapr.ext.fastapi import DaprActor
    from fastapi import FastAPI

    ActorRuntime.set_actor_config(ActorRuntimeConfig(
        actor_idle_timeout=timedelta(seconds=5), actor_scan_interval=timedelta(seconds=1),
        reentrancy=ActorReentrancyConfig(enabled=True)))

    @asynccontextmanager
    async def lifespan(app):
        await actors.register_actor(Counter)
        yield

    app = FastAPI(lifespan=lifespan)
    actors = DaprActor(app)
    uvicorn.run(app, host='127.0.0.1', port=int(os.environ.get('APP_PORT', '3000')))


async def call(method, actor_id, *args):
    proxy = ActorProxy.create('Counter', ActorId(actor_id), CounterInterface)
    return await getattr(proxy, method)(*(a if method == 'Relay' else int(a) for a in args))


if __name__ == '__main__':
    if sys.argv[1] == 'serve':
        serve()
    for line in sys.stdin:
        try:
            answer = {'result': asyncio.run(call(*line.split()))}
        except Exception as error:
            answer = {'error': f'{type(error).__name__}: {error}'}
        print(json.dumps(answer), flush=True)
