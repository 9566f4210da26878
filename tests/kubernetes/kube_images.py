"""The images of the tests, made of this machine's files, because no image registry can be assumed."""
import hashlib
import io
import json
import os
import pathlib
import re
import shutil
import subprocess
import tarfile

from postgres import Postgres

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
BINARY = pathlib.Path(os.environ.get("RINGSIDE_BINARY", ROOT / "build" / "release" / "ringside")).resolve()
STORE_PASSWORD = "secret"
USER = 7600
PATH = "PATH=/usr/local/bin:/usr/bin:/bin"
PAUSE = """#include <signal.h>
#include <unistd.h>
int main(void) { signal(SIGTERM, _exit); for (;;) pause(); }
"""


def output(*command, **options):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, **options).stdout


def pause_files(root):
    output("gcc", "-static", "-Os", "-o", root / "pause", "-xc", "-", input=PAUSE)


def shop_files(root):
    output("go", "build", "-buildvcs=false", "-o", root / "shop", ".", cwd=HERE / "shop", env={**os.environ, "CGO_ENABLED": "0"})


def ringside_files(root):
    output(ROOT / "scripts" / "lib" / "image_files", BINARY, root)


def postgres_files(root):
    """The server with its libraries, and the empty database of config/kubernetes/sidecar/ringside.yaml."""
    with Postgres(fsync=False) as server:
        server.sql(f"CREATE USER shop PASSWORD '{STORE_PASSWORD}'")
        server.sql("CREATE DATABASE shop OWNER shop")
        server.stop()
        shutil.copytree(server.folder / "data", root / "data")
    (root / "data" / "pg_hba.conf").write_text("host all all all scram-sha-256\n", encoding="ascii")
    (root / "data" / "postgresql.conf").write_text("listen_addresses = '*'\nunix_socket_directories = ''\nfsync = off\n", encoding="ascii")
    program, version = server.programs / "postgres", server.programs.parent.name
    loaded = output("ldd", program)
    for file in [program, server.programs.parent / "lib" / "plpgsql.so", f"/usr/share/postgresql/{version}/timezonesets/Default",
                 *re.findall(r"^\s*(/\S+) \(0x", loaded, re.MULTILINE)]:
        copy = root / pathlib.Path(file).relative_to("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, copy)
    # The image has no ld.so.conf, so the libraries go where the loader always looks.
    for library in re.findall(r"=> (/\S+)", loaded):
        shutil.copy(library, root / "usr" / "lib")
    for folder in ("bin", "share/zoneinfo"):
        (root / "usr" / folder).mkdir()
    (root / "usr" / "bin" / "postgres").symlink_to(program)


# Name -> its layers and its configuration. That of ringside is the Dockerfile's.
IMAGES = {
    "pause:local": ([pause_files], {"Entrypoint": ["/pause"]}),
    "postgres-of-shop:local": ([postgres_files], {"Entrypoint": ["postgres", "-D", "/data"]}),
    "shop:local": ([shop_files], {"Entrypoint": ["/shop"]}),
    "shop-with-ringside:local": ([shop_files, ringside_files], {"Entrypoint": ["/shop"]}),
    "ringside:local": ([ringside_files], {"Entrypoint": ["ringside"], "Cmd": ["agent"], "WorkingDir": "/var/lib/ringside",
                                          "Volumes": {"/var/lib/ringside": {}}}),
}


def owned(entry):
    entry.uid, entry.uname = USER if entry.name.startswith("./data") else 0, ""
    return entry


def layer(write_files, folder):
    root = folder / write_files.__name__
    root.mkdir()
    write_files(root)
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as archive:
        archive.add(root, ".", filter=owned)
    shutil.rmtree(root)
    return content.getvalue()


def make_archive(folder):
    """Returns a file with all images, in the format of `docker save`."""
    files, manifest = {}, []
    architecture = output("go", "env", "GOARCH").strip()
    for number, (name, (writers, config)) in enumerate(IMAGES.items()):
        layers = [f"{write_files.__name__}.tar" for write_files in writers]
        files |= {file: layer(write_files, folder) for file, write_files in zip(layers, writers) if file not in files}
        files[f"{number}.json"] = json.dumps({
            "architecture": architecture, "os": "linux", "config": {"User": str(USER), "Env": [PATH], **config},
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(files[file]).hexdigest()}" for file in layers]}}).encode()
        manifest.append({"Config": f"{number}.json", "RepoTags": [name], "Layers": layers})
    files["manifest.json"] = json.dumps(manifest).encode()
    with tarfile.open(folder / "images.tar", "w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return folder / "images.tar"
