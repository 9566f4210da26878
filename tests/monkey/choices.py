"""What the monkey can choose. A new feature adds a word or a line to these tables, and its effect where the group is read.

A line is a group of choices that exclude each other. `name*3` has the weight 3. `plain` is the ordinary behaviour.
"""
PLAIN = "plain"

# Drawn for each round.
CLUSTER = {
    "kind": "plain grpc dapr",  # of the apps; all kinds also serve plain HTTP
    "store": "plain postgres no-store",  # only a cluster without a store can have routes with `spill`
    "limit": "plain*2 max-concurrency",
}
# Drawn for each member of a round.
MEMBER = {
    "io": "uring epoll",
    "workers": "plain two-workers",
    "tracing": "plain traces*3",  # the member sends spans (observers.py)
}
# Drawn every few seconds. faults.py has a function for each.
FAULT = {
    "fault": "drain*2 reload restart restart-all kill lock*2 store-restart cut*2 delay app-disconnect",
}
# Drawn for each connection of a client.
CONNECTION = {
    "listener": "plain*2 api",  # plain: listen.ingress
    "protocol": "plain*3 http2",
    "security": "plain*7 tls",
    "reuse": "plain*4 keep-alive*2 pipeline",  # a pipeline of HTTP/2 is several streams at once
}
# Drawn for each request: what the client does (messages.py, clients.py), then what the app does (replies.py, apps.py).
REQUEST = {
    "ingress": "plain*8 stay*3 stay-0s*2 stay-200ms session*2 held*2 upgrade*4 turn-exclusive*2 turn-body*3 alarm-path actor-path "
               "json*4 learn*2 learn-new*2 learn-0s spill*2 spill-json*2",  # listen.ingress's route
    "api": "plain*6 state-api*3 scatter",  # the same on listen.api
    "erase": "plain erase*2",  # a POST to /v1/state
    "switch": "plain switch*2",  # asks for another protocol where the route allows it
    "rpc": "plain grpc-call*3",  # needs HTTP/2 and gRPC apps
    "method": "plain*3 post*3 put*3 delete patch head options",
    "body": "plain*8 small-body*6 large-body chunked-body*3",
    "document": "plain*12 key-first*12 no-field*2 no-json*2 field-twice*2 compressed*2 too-large",  # on routes with a key in JSON
    "subject": "plain*15 learned-key",  # a key that an app has made a moment ago
    "expect": "plain*6 expect",
    "accept": "plain*20 accept-events",
    "forgery": "plain*8 forged-header",
    "repeat": "plain*12 idempotency*4 repeat*2 twins*2 repeat-other-body repeat-other-header",
    "timeout": "plain*6 timeout",
    "caller": "plain*4 sampled unsampled bad-traceparent",
    "client": "plain*14 slow-client*2 not-reading client-close client-reset client-half-close",

    "app": "plain*24 slow-head*4 slow-body*4 early-answer*2 app-close*2 app-reset*2 app-half-close app-hang",
    "status": "plain*6 other-status*2 no-content",
    "grpc_status": "plain*4 grpc-error trailers-only",
    "place": "plain in-trailers",  # of a gRPC app's Ringside-* fields
    "interim": "plain*8 interim",
    "size": "plain*10 large-answer",
    "answer": "plain*4 empty*3 chunked*2 event-stream until-close",
    "made": "plain made-in-header*2 made-in-json*2 made-in-event*2",  # where a response on a route with `learn` names a new key
    "state": "plain*8 state*10 state-empty state-large state-twice",
    "ttl": "plain*32 ttl*6 ttl-invalid*2 ttl-twice",
    "alarm": "plain*48 alarm*6 alarm-off*2 alarm-invalid*2 alarm-twice",
    "call": "plain*18 call-own call-other put-state read-state send-to-sink send-to-random append-to-stream",
    "chain": "plain chain*2",
}
# Drawn for each story about one rule of keyed state or of placement. stories.py has a function for each.
STORY = {
    "story": "failed-response unseen-value two-fields repeated-request erasure leaving-clients counting-reads routes-with-turns "
             "made-key full-room popular-key stored-messages",
}
# Drawn in the play with messages (mail.py).
MAIL = {
    "errand": "plain*6 send-outside*4 cancel-outside retry-outside listing",  # of a client; plain: a request, whose turn has steps
    "step": "plain*6 cancel-inside retry-inside append-inside*4",  # plain: a send
    "saving": "plain*2 put-in-turn",  # plain: by Ringside-State
    "ending": "plain*28 fails*3 refuses*3 crashes*2 hangs saves-twice",  # of a handler, after its steps
    "afterwards": "plain*10 late-send late-put late-append",
    "timing": "plain*12 delayed*2 far-message*2 repeating",  # this and the following are drawn for each message
    "naming": "plain*8 own-name*2 shared-name",
    "content": "plain*6 odd-content grpc-content*2",
    "sending": "plain*8 sent-twice*2 invalid-send",
}
# Drawn in the play with streams (streaming.py).
STREAM = {
    "fate": "plain*5 long-ttl removable*2 short-ttl expires-at",  # of a stream
    "stream_errand": "plain*9 producer*2 follower*8 one-connection*2 create-stream delete-stream erase-streams invalid-read "
                     "list-streams",  # plain: an append
    "appending": "plain*16 appended-twice*8 odd-type*2 invalid-append*3 closing-append",
    "append_size": "plain*9 near-tail*4 some-chunks*2 beyond-cache",
    "read_mode": "plain*3 long-poll*2 sse*3 event-source metadata",  # plain: a catch-up read
    "read_path": "plain*3 named-by-app*2",
    "manners": "plain odd-manners",  # the client or the app follows choices of REQUEST
}
# Drawn for each request to listen.dapr (actors.py).
ACTOR = {
    "operation": "actor-call*6 actor-save*2 actor-read reminder*2 timer*2 actor-cancel",
    "dapr_api": "plain*2 dapr-grpc",  # for calls, saves and reads
    "actor": "plain*3 actor-saves*3 actor-calls",  # what the app does before it answers
}
# Behaviour that is on unless --without names it.
SWITCHES = {
    "kept-empty": "the app keeps its connection after Content-Length: 0",
    "short-tunnel": "the app may end a tunnel right behind its 101",
    "endless-post": "the event stream or gRPC stream that answers a POST may stay open",
    "unlimited": "a route has no time limit",
    "poison": "glibc overwrites freed memory",
    "operator": "an operator asks about the cluster and its keys",
    "messages": "clients and apps send messages",
    "streams": "clients and apps use streams",
    "turns": "the check that only reads of a key run together",
    "failed-state": "the check that no value of a failed response is stored",
}


def parse(line):
    """The weight of each choice in a line of the tables."""
    words = [word.partition("*") for word in line.split()]
    return {name: int(weight or 1) for name, _, weight in words}


GROUPS = {group: parse(line) for table in (CLUSTER, MEMBER, FAULT, CONNECTION, REQUEST, STORY, MAIL, STREAM, ACTOR)
          for group, line in table.items()}
NAMES = {name for weights in GROUPS.values() for name in weights} - {PLAIN}


class Choices:
    """The tables, narrowed by --with and --without."""

    def __init__(self, forced, without):
        self.without = without
        self.weights = {}
        for group, weights in GROUPS.items():
            allowed = [name for name in weights if name in forced] or [name for name in weights if name not in without]
            self.weights[group] = {name: weights[name] for name in allowed} or {PLAIN: 1}
        self.decks = {group: [] for group in CLUSTER}

    def is_on(self, switch):
        return switch not in self.without

    def pick(self, rng, group):
        weights = self.weights[group]
        return rng.choices(list(weights), list(weights.values()))[0]

    def deal_cluster(self, rng):
        """The choices of a round. They come from shuffled decks, so that even three rounds meet each of them."""
        for group, deck in self.decks.items():
            if not deck:
                deck.extend(name for name, weight in self.weights[group].items() for _ in range(weight))
                rng.shuffle(deck)
        # The round without a store is one with plain apps, so that gRPC and Dapr meet the state.
        self.decks["store"].sort(key=lambda store: (store == "no-store") == (self.decks["kind"][-1] == PLAIN))
        setup = {group: deck.pop() for group, deck in self.decks.items()}
        if setup["kind"] == "dapr" and setup["store"] == "no-store":
            setup["store"] = PLAIN
        return setup
