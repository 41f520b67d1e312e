"""Makes the images of the Compose example from the Debian packages that are installed on this host.

Usage: compose_images.py DIRECTORY NAME. Imports NAME:proxy, NAME:database and NAME:base into Docker. The first two behave
like the official images of nginx and PostgreSQL, as far as the example needs.
"""

import glob
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT, NAME = Path(sys.argv[1]), sys.argv[2]
POSTGRES = Path(max(glob.glob("/usr/lib/postgresql/*/bin/initdb"))).parent
PYTHON = Path("/usr/bin/python3").resolve()
DATA = "/var/lib/postgresql/data"

DATABASE = """#!/bin/sh
set -e
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    initdb --no-sync --username postgres --auth scram-sha-256 --pwfile "$POSTGRES_PASSWORD_FILE"
    echo 'host all all all scram-sha-256' >> "$PGDATA/pg_hba.conf"
fi
exec postgres -h '*' -k /tmp
"""


def inside(path):
    target = ROOT / str(path).lstrip("/")
    target.parent.mkdir(parents=True, exist_ok=True)
    return target


def add_programs(paths):
    """Copies programs and the libraries that they load."""
    libraries = subprocess.run(["ldd", *paths], capture_output=True, text=True).stdout
    for path in {*map(str, paths), *re.findall(r"(/\S+) \(0x", libraries)}:
        shutil.copy(path, inside(path))


def add_tree(path):
    ignored = shutil.ignore_patterns("test", "man", "config-*")
    shutil.copytree(path, inside(path), ignore=ignored, ignore_dangling_symlinks=True, dirs_exist_ok=True)


def import_image(tag, *changes):
    path = f"ENV PATH={POSTGRES}:/usr/sbin:/usr/bin:/bin"
    tar = subprocess.Popen(["tar", "--create", "--numeric-owner", "--directory", ROOT, "."], stdout=subprocess.PIPE)
    options = [f"--change={change}" for change in (path, *changes)]
    subprocess.run(["docker", "import", *options, "-", f"{NAME}:{tag}"], stdin=tar.stdout, check=True)
    assert tar.wait() == 0


add_programs(["/bin/sh", "/bin/cat", "/usr/sbin/nginx"])
inside("/etc/passwd").write_text("root:x:0:0::/:/bin/sh\npostgres:x:999:999::/:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n")
inside("/etc/group").write_text("root:x:0:\npostgres:x:999:\nnogroup:x:65534:\n")
for directory in ("/tmp", "/run", "/var/lib/nginx", "/etc/nginx", DATA):
    inside(directory).mkdir()
inside("/tmp").chmod(0o1777)
import_image("proxy", 'CMD ["nginx", "-g", "daemon off;"]')

add_programs([POSTGRES / name for name in ("initdb", "postgres", "psql", "pg_isready")])
add_programs([POSTGRES.parent / "lib" / name for name in ("plpgsql.so", "dict_snowball.so")])
add_tree(f"/usr/share/postgresql/{POSTGRES.parent.name}")
add_tree("/usr/share/zoneinfo/Etc")
inside("/usr/bin/start-database").write_text(DATABASE)
inside("/usr/bin/start-database").chmod(0o755)
os.chown(inside(DATA), 999, 999)
import_image("database", "USER postgres", f"ENV PGDATA={DATA}", 'CMD ["start-database"]')

add_programs([PYTHON, *glob.glob(f"/usr/lib/{PYTHON.name}/lib-dynload/*.so")])
add_tree(f"/usr/lib/{PYTHON.name}")
inside("/usr/bin/python3").symlink_to(PYTHON.name)
import_image("base")
