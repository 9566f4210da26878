"""Runs steps side by side, each as soon as what it needs is done and its lane has room."""
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from typing import Callable, NamedTuple


class Lane(NamedTuple):
    name: str
    width: int  # steps at a time


ALONE = Lane("alone", 1)  # its steps start when those of all other lanes have ended


class Step(NamedTuple):
    name: str
    lane: Lane
    action: Callable  # gets the name, and returns whether it has succeeded
    needs: tuple = ()  # names of earlier steps


def run_all(steps):
    """Earlier steps have precedence. Returns the names of those that were left out, because a step that they need has failed."""
    waiting, running, succeeded = sorted(steps, key=lambda step: step.lane == ALONE), {}, set()

    def has_room(lane):
        return sum(lane in (step.lane, ALONE) for step in running.values()) < lane.width

    with ThreadPoolExecutor(len(steps)) as threads:
        while True:
            for step in list(waiting):
                if succeeded.issuperset(step.needs) and has_room(step.lane):
                    waiting.remove(step)
                    running[threads.submit(step.action, step.name)] = step
            if not running:
                return [step.name for step in waiting]
            for ended in wait(running, return_when=FIRST_COMPLETED).done:
                step = running.pop(ended)
                if ended.result():
                    succeeded.add(step.name)
