"""A leaderboard with ranks. Each board is a key, and each player has two of its items:

    player/ann           the player's best score
    rank/999999879/ann   an entry in a secondary index, whose names sort from the best score to the worst

To try it:

    pip install fastapi uvicorn ../../../proto/clients/python
    ringside run -c app.yaml --app-id leaderboard --state -- uvicorn app:app --port {port}
    curl -X PUT localhost:8080/boards/tetris/players/ann --json 120
    curl localhost:8080/boards/tetris/top
    curl localhost:8080/boards/tetris/players/ann
"""
from fastapi import Body, Depends, FastAPI, HTTPException, Path, Query
from ringside import ASGI, Turn, current

MAX_SCORE = 999_999_999
NEIGHBOURS = 2  # on each side of a player

app = FastAPI()
app.add_middleware(ASGI)


def index_name(player, score):
    """Names sort as text, so the number is padded. It's inverted to put the best score first, and ties are ordered by player."""
    return f"rank/{MAX_SCORE - score:09}/{player}"


def ranked(entries, first_rank):
    return [{"rank": rank, **row} for rank, (_, row) in enumerate(entries, first_rank)]


def find_in_index(turn, player):
    score = turn.items.get(f"player/{player}")
    if score is None:
        raise HTTPException(404, "this player has no score")
    return index_name(player, score)


@app.put("/boards/{board}/players/{player}")
def submit(player: str = Path(max_length=64), score: int = Body(ge=0, le=MAX_SCORE), turn: Turn = Depends(current)):
    """Keeps the player's best score, so a repeated request does no harm. The items commit together, so the index is never stale."""
    # A real app checks the login here.
    best = turn.items.get(f"player/{player}")
    if best is not None:
        if score <= best:
            return {"best": best}
        turn.items.delete(index_name(player, best))
    turn.items.put(f"player/{player}", score)
    turn.items.put(index_name(player, score), {"player": player, "score": score})
    return {"best": score}


@app.get("/boards/{board}/top")
def top(limit: int = Query(10, ge=1, le=100), turn: Turn = Depends(current)):
    return ranked(turn.items.list(prefix="rank/", limit=limit), 1)


@app.get("/boards/{board}/players/{player}")
def standing(player: str = Path(max_length=64), turn: Turn = Depends(current)):
    """No score can change during this turn, so the four reads agree with each other."""
    name = find_in_index(turn, player)
    rank = turn.items.count(prefix="rank/", end=name) + 1  # takes time in proportion to the rank
    above = turn.items.list(prefix="rank/", end=name, reverse=True, limit=NEIGHBOURS)[::-1]
    from_player = turn.items.list(prefix="rank/", start=name, limit=1 + NEIGHBOURS)
    return {"rank": rank, "around": ranked(above + from_player, rank - len(above))}


@app.delete("/boards/{board}/players/{player}", status_code=204)
def remove(player: str = Path(max_length=64), turn: Turn = Depends(current)):
    turn.items.delete(find_in_index(turn, player))
    turn.items.delete(f"player/{player}")
