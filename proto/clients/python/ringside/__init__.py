"""The state, items, jobs, streams and sockets of a ringside key, for ASGI and WSGI apps. README.md has the rules and examples."""
from ._api import Error, TurnAborted
from ._effects import SendOptions, StreamOptions, send
from ._items import Item, ItemReader, Items
from ._middleware import ASGI, WSGI
from ._turn import Page, Turn, current

__all__ = ["ASGI", "WSGI", "Error", "Item", "ItemReader", "Items", "Page", "SendOptions", "StreamOptions", "Turn", "TurnAborted", "current", "send"]
