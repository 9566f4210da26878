"""config/examples/assistant.py with a model that a test controls: paced_assistant.py FOLDER NAME PORT

The model gives token N of an answer once the file FOLDER/QUESTION-N exists. Each token names its app, so two attempts differ.
"""
import asyncio
import pathlib
import sys

import uvicorn

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "config" / "examples"))
import assistant  # noqa: E402

FOLDER, NAME, PORT = sys.argv[1:]


async def model(question):
    for number in range(3):
        while not pathlib.Path(FOLDER, f"{question}-{number}").exists():
            await asyncio.sleep(0.02)
        yield f" {NAME}{number}"


assistant.model = model
uvicorn.run(assistant.app, port=int(PORT))
