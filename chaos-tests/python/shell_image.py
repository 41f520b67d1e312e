"""Writes an image whose entry point is the shell of this host's static BusyBox. Arguments: ARCHIVE NAME."""

import hashlib
import io
import json
import platform
import shutil
import subprocess
import sys
import tarfile

path, name = sys.argv[1:]
busybox = shutil.which("busybox")


def add(archive, path, data):
    entry = tarfile.TarInfo(path)
    entry.size = len(data)
    archive.addfile(entry, io.BytesIO(data))


layer = io.BytesIO()
with tarfile.open(fileobj=layer, mode="w", dereference=True) as files:
    files.add(busybox, "bin/busybox")
    for applet in set(subprocess.check_output([busybox, "--list"], text=True).split()) - {"busybox"}:
        link = tarfile.TarInfo(f"bin/{applet}")
        link.type, link.linkname = tarfile.SYMTYPE, "busybox"
        files.addfile(link)

config = {
    "architecture": "arm64" if platform.machine() == "aarch64" else "amd64",
    "os": "linux",
    "config": {"Entrypoint": ["/bin/sh", "-exc"]},
    "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer.getvalue()).hexdigest()]},
}
config = json.dumps(config).encode()
config_path = hashlib.sha256(config).hexdigest() + ".json"

with tarfile.open(path, "w") as archive:
    add(archive, config_path, config)
    add(archive, "layer.tar", layer.getvalue())
    add(archive, "manifest.json", json.dumps([{"Config": config_path, "RepoTags": [name], "Layers": ["layer.tar"]}]).encode())
