"""Tries what a new user does, in fresh Debians that have nothing but git: `scripts/dev nightly fresh-systems`. Needs root.

scripts/demo and scripts/test must pass on Debian 12 and 13, in a clone of HEAD. Then `scripts/dev package` runs on that Debian 12,
and its archive must run the quick start on a Debian 13 without further packages. Goes on after a failed command.
"""
import argparse
import pathlib
import shutil
import subprocess
import sys
import tempfile

from debian_root import RELEASES, DebianRoot, must, say

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
# The quick start with state, as in the guide's tutorial. A minimal Debian has Perl and bash, but neither Python nor curl.
APP = r"""
use IO::Socket::INET;
$SIG{PIPE} = "IGNORE";
my $server = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$ENV{PORT}", Listen => 16, ReuseAddr => 1) or die $!;
while (my $client = $server->accept) {
    my $head = do { local $/ = "\r\n\r\n"; <$client> } or next;
    my $count = 1 + ($head =~ /^Ringside-State: (\d+)/mi ? $1 : 0);
    print $client "HTTP/1.0 200 OK\r\nRingside-State: $count\r\n\r\nrequest $count\n";
}
"""
QUICK_START = r"""
trap 'code=$?; kill $(jobs -p); wait; [ $code = 0 ] || tail ./*.log; exit $code' EXIT
export HOME=$(mktemp -d)
cd
expect() {  # PORT MEMBER COUNT
  exec 3<>/dev/tcp/127.0.0.1/$1
  printf 'POST /v1/route/user:42/cart HTTP/1.0\r\nContent-Length: 0\r\n\r\n' >&3
  answer=$(cat <&3)
  [[ $answer = *"Ringside-Served-By: $2"*"request $3" ]] || { echo "not request $3 at $2: $answer"; exit 1; }
}
ringside run --name a --state -- perl /app.pl >a.log 2>&1 &
ringside wait
ringside run --name b --state -- perl /app.pl >b.log 2>&1 &
b=$!
ringside wait --addr localhost:7602
timeout 30 sh -c 'until ringside lookup user:42 | grep -q -- "-> b"; do sleep 0.1; done'
expect 7600 b 1
expect 7602 b 2
kill -9 $b
timeout 30 sh -c 'until ringside lookup user:42 | grep -q -- "-> a"; do sleep 0.1; done'
expect 7600 a 3
"""


def try_archive(archive, folder):
    """As an ordinary user, through a symbolic link."""
    system = DebianRoot(folder / "bare", RELEASES["13"])
    must(["tar", "--extract", "--file", archive, "--directory", system.root / "opt"])
    (system.root / "app.pl").write_text(APP, encoding="ascii")
    # util-linux has brought SQLite along.
    system.run("sh", "-ec", "ln -s /opt/ringside-*/bin/ringside /usr/local/bin; rm -f /usr/lib/*/libsqlite3.so*")
    system.run_offline("setpriv", "--reuid=nobody", "bash", "-ec", QUICK_START)
    say(f"passed: {archive.name} runs the quick start on Debian 13")


def try_commands(system, version, commands):
    """Returns those that failed."""
    must(["git", "clone", "--quiet", "--no-hardlinks", ROOT, system.root / "ringside"])
    failed = []
    for command in commands:
        what = f"{command} on Debian {version}"
        say(what)
        if subprocess.run(system.command("sh", "-c", f"cd /ringside && {command}"), stdin=subprocess.DEVNULL, check=False).returncode:
            failed.append(what)
        say(f"{'FAILED' if what in failed else 'passed'}: {what}")
    return failed


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    only = parser.add_mutually_exclusive_group()
    only.add_argument("--debian", choices=RELEASES, help="only the two commands, on this release")
    only.add_argument("--archive", type=pathlib.Path, help="only the quick start, with this archive")
    options = parser.parse_args()
    subprocess.run([ROOT / "scripts" / "bootstrap", "package"], check=True)
    everything = not options.debian and not options.archive
    archive, failed = options.archive, []
    # /var/tmp, since /tmp may be in memory and forbid devices.
    with tempfile.TemporaryDirectory(prefix="ringside-systems-", dir="/var/tmp") as name:
        folder = pathlib.Path(name)
        # The newest comes first: it is the likelier to fail, and the whole run takes an hour.
        for version in [version for version in reversed(RELEASES) if everything or version == options.debian]:
            system = DebianRoot(folder / version, RELEASES[version], ["git"])
            packaging = ["scripts/dev package"] if everything and version == "12" else []
            failed += try_commands(system, version, ["scripts/demo", "scripts/test", *packaging])
            for made in system.root.glob("ringside/build/package/*.tar.gz"):
                archive = made.rename(folder / made.name)
            shutil.rmtree(system.root)
        if archive:
            try_archive(archive, folder)
        elif everything:
            failed.append("there is no archive to try")
    sys.exit(f"failed: {'; '.join(failed)}" if failed else 0)


if __name__ == "__main__":
    main()
