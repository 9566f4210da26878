"""A receiver of spans (OTLP over HTTP) in the test's process. It decodes with OpenTelemetry's own protobuf definitions."""
import collections
import dataclasses
import functools
import http.server
import importlib
import itertools
import pathlib
import sys
import threading

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path += [str(ROOT / "scripts" / "lib"), str(ROOT / "tests" / "interop")]
import peers  # noqa: E402
from processes import free_port  # noqa: E402

KINDS = ("UNSPECIFIED", "INTERNAL", "SERVER", "CLIENT", "PRODUCER", "CONSUMER")
STATUS_ERROR = 2
STEPS = ("wait for owner", "forward", "wait for body", "wait for turn", "wait for app", "app", "commit", "response")

Post = collections.namedtuple("Post", "path headers size status")


@functools.cache
def definitions():
    """Raises unittest.SkipTest if the packages cannot be had."""
    sys.path.insert(0, str(peers.need("otlp")))
    return importlib.import_module("opentelemetry.proto.collector.trace.v1.trace_service_pb2")


@dataclasses.dataclass
class Span:
    """Ids are hexadecimal, as in traceparent. Times are nanoseconds since 1970."""
    name: str
    kind: str
    trace: str
    id: str
    parent: str
    start: int
    end: int
    is_error: bool
    attributes: dict
    links: list  # (trace, id)
    scope: str
    resource: dict = dataclasses.field(repr=False)

    @property
    def duration(self):
        return self.end - self.start

    @property
    def member(self):
        return self.resource.get("service.instance.id")

    @property
    def is_request(self):
        """Whether it is a member's span for a whole request or alarm. Its children are the steps."""
        return self.scope == "ringside" and self.kind in ("SERVER", "CONSUMER")


def values(attributes):
    result = {each.key: getattr(each.value, each.value.WhichOneof("value")) for each in attributes}
    if len(result) != len(attributes):
        raise ValueError(f"an attribute occurs twice: {attributes}")
    return result


def decode(body):
    message = definitions().ExportTraceServiceRequest.FromString(body)
    size = message.ByteSize()
    message.DiscardUnknownFields()  # a field with a wrong number or wire type is no error for protobuf
    if message.ByteSize() != size:
        raise ValueError("a body has fields that OTLP does not define")
    return [Span(span.name, KINDS[span.kind], span.trace_id.hex(), span.span_id.hex(), span.parent_span_id.hex(), span.start_time_unix_nano,
                 span.end_time_unix_nano, span.status.code == STATUS_ERROR, values(span.attributes),
                 [(link.trace_id.hex(), link.span_id.hex()) for link in span.links], scoped.scope.name, values(batch.resource.attributes))
            for batch in message.resource_spans for scoped in batch.scope_spans for span in scoped.spans]


def flaws_of_request(request, steps):
    """The steps of a request lie within its span. Each begins when the one before ends, and the last ends with the request."""
    steps = sorted(steps, key=lambda step: (step.start, step.end))
    times = [request.start, *(time for step in steps for time in (step.start, step.end)), request.end]
    if any(earlier > later for earlier, later in itertools.pairwise(times)):
        yield f"the steps overlap, or are outside their request: {request}, {steps}"
    if times[2::2] != times[3::2]:
        yield f"the steps leave a gap: {request}, {steps}"
    for step in steps:
        kind = "CLIENT" if step.name in ("forward", "app") else "INTERNAL"
        if step.name not in STEPS or (step.trace, step.kind) != (request.trace, kind):
            yield f"no step of {request}: {step}"


class Server(http.server.ThreadingHTTPServer):
    def handle_error(self, request, client_address):
        """A sender may be killed at any time, or may refuse the certificate."""
        if not isinstance(sys.exc_info()[1], OSError):
            super().handle_error(request, client_address)


class Receiver:
    """Has a port, and listens on it from start() to the end of the `with` block. `answer()` returns the status for a post,
    and may take its time."""

    def __init__(self):
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.answer = lambda: 200
        self.reply = definitions().ExportTraceServiceResponse()
        self.posts, self.spans, self.undecodable = [], [], []  # spans: of the posts that were accepted
        self.server = None

    def start(self, tls=None):
        receiver = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                length = int(self.headers["Content-Length"])
                body = self.rfile.read(length)
                if len(body) < length:  # the sender was killed
                    return
                status, reply = receiver.take(self.path, self.headers, body), receiver.reply.SerializeToString()
                self.send_response(status)
                self.send_header("Content-Type", "application/x-protobuf")
                self.send_header("Content-Length", str(len(reply)))
                self.end_headers()
                self.wfile.write(reply)

            def log_message(self, *_):
                pass

        self.server = Server(("127.0.0.1", self.port), Handler)
        if tls:
            self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, args=[0.02], daemon=True).start()
        return self

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.server:
            self.server.shutdown()
            self.server.server_close()

    def take(self, path, headers, body):
        status = self.answer()
        try:
            if headers["Content-Type"] != "application/x-protobuf":
                raise ValueError(f"the Content-Type is {headers['Content-Type']}")
            spans = decode(body)
            self.spans += spans if status == 200 else []
        except Exception as error:
            self.undecodable.append(f"a body cannot be decoded: {error!r}")
        self.posts.append(Post(path, headers, len(body), status))
        return status

    def of_trace(self, trace):
        return [span for span in self.spans if span.trace == trace]

    def children(self, parent):
        return sorted((span for span in self.spans if span.parent == parent.id), key=lambda span: (span.start, span.end))

    def flaws(self):
        """What is wrong with all that has been received, as a list of sentences."""
        spans, found = list(self.spans), list(self.undecodable)
        children = collections.defaultdict(list)
        messages = {span.id: span.attributes.get("messaging.message.id") for span in spans}
        for span in spans:
            if messages[span.id] in (None, messages.get(span.parent)):  # a delivery is no step of the request that has sent it
                children[span.parent].append(span)
            if (len(span.trace), len(span.id), len(span.parent)) not in ((32, 16, 16), (32, 16, 0)) or "0" * 16 in (span.id, span.parent):
                found.append(f"a span has an invalid id: {span}")
        ids = collections.Counter(span.id for span in spans)
        found += [f"{count} spans have the id {each}" for each, count in ids.items() if count > 1]
        return found + [flaw for span in spans if span.is_request for flaw in flaws_of_request(span, children[span.id])]
