"""Makes an image of the PostgreSQL that is installed on this host, without Docker.

Usage: postgres_image.py DIRECTORY NAME. Writes DIRECTORY/postgres.tar, which behaves like the official image as far as
the guides need, and leaves its files, with psql and pgbench, in DIRECTORY/postgres.
"""

import glob
import hashlib
import io
import json
import os
import platform
import re
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

DIRECTORY, NAME = Path(sys.argv[1]), sys.argv[2]
ROOT = DIRECTORY / "postgres"
POSTGRES = Path(max(glob.glob("/usr/lib/postgresql/*/bin/initdb"))).parent
DATA = "/var/lib/postgresql/data"

START = """#!/bin/sh
set -e
if [ "$(id -u)" = 0 ]; then
    chown -R postgres "$PGDATA"
    exec setpriv --reuid postgres --regid postgres --clear-groups "$0"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    echo "$POSTGRES_PASSWORD" > /tmp/password
    initdb --no-sync --username postgres --auth-local trust --auth-host scram-sha-256 --pwfile /tmp/password
    echo 'host all all all scram-sha-256' >> "$PGDATA/pg_hba.conf"
fi
exec postgres -h '*' -k /tmp
"""


def inside(path):
    target = ROOT / str(path).lstrip("/")
    target.parent.mkdir(parents=True, exist_ok=True)
    return target


programs = [POSTGRES / name for name in ("initdb", "postgres", "psql", "pg_isready", "pgbench")]
programs += [POSTGRES.parent / "lib" / name for name in ("plpgsql.so", "dict_snowball.so")]
programs += ["/bin/sh", "/bin/chown", "/usr/bin/id", "/usr/bin/setpriv"]
libraries = subprocess.run(["ldd", *programs], capture_output=True, text=True).stdout
for path in {*map(str, programs), *re.findall(r"(/\S+) \(0x", libraries)}:
    shutil.copy(path, inside(path))
for path in (f"/usr/share/postgresql/{POSTGRES.parent.name}", "/usr/share/zoneinfo/Etc"):
    shutil.copytree(path, inside(path), ignore=shutil.ignore_patterns("man"), ignore_dangling_symlinks=True)

inside("/usr/bin/start").write_text(START)
inside("/usr/bin/start").chmod(0o755)
inside("/etc/passwd").write_text("root:x:0:0::/:/bin/sh\npostgres:x:999:999::/:/bin/sh\n")
inside("/etc/group").write_text("root:x:0:\npostgres:x:999:\n")
for directory in ("/tmp", "/dev", DATA):
    inside(directory).mkdir()
inside("/tmp").chmod(0o1777)
os.chown(inside(DATA), 999, 999)

layer = subprocess.run(["tar", "--create", "--numeric-owner", "--directory", ROOT, "."], stdout=subprocess.PIPE, check=True).stdout
environment = [f"PATH={POSTGRES}:/usr/bin:/bin", f"PGDATA={DATA}", "PGHOST=/tmp"]
config = {
    "architecture": "arm64" if platform.machine() == "aarch64" else "amd64",
    "os": "linux",
    "config": {"Env": environment, "Cmd": ["start"], "StopSignal": "SIGINT", "Volumes": {DATA: {}}},
    "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
}
config = json.dumps(config).encode()
config_name = f"{hashlib.sha256(config).hexdigest()}.json"
manifest = json.dumps([{"Config": config_name, "RepoTags": [NAME], "Layers": ["layer.tar"]}]).encode()

with tarfile.open(DIRECTORY / "postgres.tar", "w") as archive:
    for name, contents in ((config_name, config), ("layer.tar", layer), ("manifest.json", manifest)):
        entry = tarfile.TarInfo(name)
        entry.size = len(contents)
        archive.addfile(entry, io.BytesIO(contents))
