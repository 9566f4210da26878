"""Lists C++ files that clang-format 19 would change; --repair rewrites them."""
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent


def main():
    files = sorted(str(p.relative_to(ROOT)) for top in ("proto", "daemon", "tests") for p in (ROOT / top).rglob("*.[ch]pp"))
    # One process for all files: its start takes longer than the check of a file.
    done = subprocess.run(["clang-format-19", "--dry-run", "--ferror-limit=1", *files], cwd=ROOT, capture_output=True, text=True,
                          errors="replace", check=True)
    named = {line.partition(":")[0] for line in done.stderr.splitlines()}
    bad = [file for file in files if file in named]
    for file in bad:
        if "--repair" in sys.argv:
            subprocess.run(["clang-format-19", "-i", file], cwd=ROOT, check=True)
        print(f"{'formatted' if '--repair' in sys.argv else 'not formatted'}: {file}")
    print(f"format: {len(files)} files, {len(bad)} {'repaired' if '--repair' in sys.argv else 'to repair'}")
    sys.exit(1 if bad and "--repair" not in sys.argv else 0)


if __name__ == "__main__":
    main()
