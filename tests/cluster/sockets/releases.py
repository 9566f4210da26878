"""Shared by record_release.py, which writes the fixtures of a release, and by test_release_*.py, which read those of 1.0.0."""
import re
import urllib.parse

from senders import PATIENT, call
from socket_case import OwnRooms, with_ingress
from support import BINARY, ROOT, route
import pages

RELEASES = ROOT / "proto" / "vectors" / "releases"
FIXTURES = RELEASES / "1.0.0"
JSON = "application/json"
VALUES = {"small": (JSON, b'{"items":["tea"]}'), "large": ("text/plain", b"0123456789" * 420),
          "binary/\u00e4 %": ("application/octet-stream", bytes(range(256)))}
ITEMS = {"a": VALUES["small"], "b/\u00e4 %": VALUES["binary/\u00e4 %"], "old/1001": ("text/plain", b"written again")}  # in the order of their names
TRACE_ID = "0af7651916cd43dd8448eb211c80319c"
CONTEXT = {"traceparent": f"00-{TRACE_ID}-b7ad6b7169203331-01", "baggage": "tenant=7"}


def pay(host, key, body=b"12"):
    return call(host, "POST", route(key, "/pay?currency=eur"), body, Idempotency_Key="payment", Ringside_Timeout="2m", **CONTEXT)


def produce(host, number):
    return call(host, "POST", "/v1/stream/log/produced", f"[{number}]", Content_Type=JSON, Producer_Id="p", Producer_Epoch="3",
                Producer_Seq=str(number))


def item(host, name, method="GET", body=None, **headers):
    return call(host, method, f"/v1/items/board/{urllib.parse.quote(name)}", body, **headers)


def public_names(host):
    """Returns a line for each name that users rely on."""
    names = {f"option {path}" for path, _ in pages.settings_of(pages.ask(BINARY, "config", "default"))}
    of_options = {"--" + re.sub("[._]", "-", name.split()[1]) for name in names}
    for verb in pages.verb_names(pages.ask(BINARY, "--help")):
        flags = {re.search(r"--[\w-]+", form)[0] for form, _ in pages.flags_of(pages.ask(BINARY, verb, "--help"))}
        names |= {f"command {verb}", *(f"flag {verb} {flag}" for flag in flags - of_options - {"--help"})}
    for path, item in host.get("/openapi.json").json()["paths"].items():
        names |= {f"call {path} {method.upper()}" for method in item.keys() & {"get", "head", "post", "put", "patch", "delete", "options"}}
    names |= {f"metric {each}" for each in re.findall(r"(?m)^# TYPE (.*)", host.get("/metrics").body.decode())}
    names |= {f"error {code} {status}" for code, status, *_ in pages.errors()}
    headers = (pages.REFERENCE / "headers.md").read_text(encoding="utf-8")
    return names | {f"header {name}" for name in re.findall(r"`(Ringside-[\w-]+)`", headers)}


class ReleaseTest(OwnRooms):
    def member(self, name, store=None):
        """Adds a member with the options of the recording. It becomes self.a."""
        self.a = self.entry = with_ingress(self.apps.add(self, self.cluster, name, "--state-store", store or f"file:{self.folder}/state.db",
                                                         "--app-id", "shop", "--workers", "1", *PATIENT))
        return self.a
