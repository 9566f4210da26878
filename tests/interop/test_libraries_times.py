"""The libraries check TTLs and alarms themselves, and must never reject one that the daemon accepts."""
import json
import random
import shutil
import subprocess
import sys

import mixed  # noqa: F401 (finds `support`)
from senders import SharedMembers
from support import ROOT, clean_environment

CLIENTS = ROOT / "proto" / "clients"
DURATIONS = ["0", "-0", "30s", "+1.5h", "1.m", ".5d", "1h30m15s250ms", "2w", "999y", "1ns", "1us", "1\u00b5s", "1\u03bcs", "1e-05s", "1E+3ms", " 5m\t",
             "2:03:04.500000", "100:0:.5", "1.:059.:59.", "-1 day, 23:00:00", "1.5 days, 0:00:00", "PT15M", "P0Y0.0M1W2DT3H4M5.5S", "-PT-1H-.5S", "P-1D"]
ONLY_ALARMS = ["off", "2040-01-02T03:04:05Z", "2040-02-29t23:59:60.123456789z", "2040-12-31 00:00:00-23:59", "0000-02-29T00:00:00+01:00"]
TYPOS = ["30", "soon", "5 m", "5min", "1H", "1h30", "1e1000s", "\u0663s", "1:60:00", "12:30", "P", "PT", "P1DT", "P1M", "P1H", "Off", "2040-01-02",
         "2040-01-02T03:04:05", "2100-02-29T00:00:00Z", "2040-04-31T00:00:00Z", "2040-13-01T00:00:00Z", "2040-01-00T00:00:00Z", "2040-01-02T24:00:00Z"]

# Each program reads a JSON array of texts, and prints whether the library accepts each as a TTL, as a socket's TTL and as an alarm.
PYTHON = """
import json, sys, ringside
def accepts(field, text):
    try:
        setattr(ringside.Turn("k"), field, text)
    except ValueError:
        return False
    return True
print(json.dumps([[accepts(field, text) for field in ("ttl", "socket_ttl", "alarm")] for text in json.load(sys.stdin)]))
"""
JAVASCRIPT = """
const {Turn} = require("./ringside.js"), texts = JSON.parse(require("node:fs").readFileSync(0));
console.log(JSON.stringify(texts.map((text) => ["ttl", "socketTtl", "alarm"].map((field) => {
  try {
    new Turn("k")[field] = text;
  } catch {
    return false;
  }
  return true;
}))));
"""
GO = """
package main
import ("encoding/json"; "os"; "ringside")
func main() {
    var texts []string
    var verdicts [][]bool
    json.NewDecoder(os.Stdin).Decode(&texts)
    for _, text := range texts {
        var t ringside.Turn[any]
        verdicts = append(verdicts, []bool{t.SetTTL(text) == nil, t.SetSocketTTL(text) == nil, t.SetAlarm(text) == nil})
    }
    json.NewEncoder(os.Stdout).Encode(verdicts)
}
"""


def mutants(count):
    """Valid texts with a character inserted, replaced or removed, which probe the edges of the grammar."""
    generator = random.Random(1)
    for text in generator.choices(DURATIONS + ONLY_ALARMS, k=count):
        at = generator.randrange(len(text))
        yield text[:at] + generator.choice(["", *"0012569..+-:, eEsmhdnPTYMWDHSZ"]) + text[at + generator.randrange(2):]


class Times(SharedMembers):
    texts = [text for text in dict.fromkeys([*DURATIONS, *ONLY_ALARMS, *TYPOS, *mutants(1000)]) if text.strip()]
    expected = {**dict.fromkeys(DURATIONS, [True] * 3), **dict.fromkeys(ONLY_ALARMS, [False, False, True]), **dict.fromkeys(TYPOS, [False] * 3)}
    of_daemon = {}

    def daemon_accepts(self, header, text):
        """The condition never holds, so nothing is stored."""
        answer = self.a.get("/v1/state/k", method="PUT", body=b"1", headers={header: text.encode().decode("latin-1"), "If-Match": "*"})
        self.assertIn(answer.status, (400, 412), answer.body)
        return answer.status == 412

    def check(self, command, folder):
        for text in self.texts:
            if text not in self.of_daemon:  # a socket's TTL has the same parser as the state's
                self.of_daemon[text] = [self.daemon_accepts("Ringside-State-TTL", text)] * 2 + [self.daemon_accepts("Ringside-Alarm", text)]
        output = subprocess.check_output(command, cwd=folder, env=clean_environment(), input=json.dumps(self.texts).encode())
        of_library = dict(zip(self.texts, json.loads(output), strict=True))
        for verdicts in (self.of_daemon, of_library):
            self.assertEqual({text: verdicts[text] for text in self.expected}, self.expected)
        self.assertEqual([text for text in self.texts if any(theirs and not ours for theirs, ours in zip(self.of_daemon[text], of_library[text]))], [])

    def test_python(self):
        self.check([sys.executable, "-B", "-c", PYTHON], CLIENTS / "python")

    def test_javascript(self):
        self.check(["node", "-e", JAVASCRIPT], CLIENTS / "javascript")

    def test_go(self):
        if not shutil.which("go"):
            self.skipTest("there is no Go compiler")
        (self.shared_folder / "main.go").write_text(GO)
        (self.shared_folder / "go.mod").write_text(f'module app\ngo 1.27\nrequire ringside v0.0.0\nreplace ringside => "{CLIENTS / "go"}"\n')
        self.check(["go", "run", "."], self.shared_folder)
