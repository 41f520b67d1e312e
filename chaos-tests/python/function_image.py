"""Builds an image with this Python and AWS's runtime client, and pushes it to ECR as `runtime:1`."""

import gzip
import hashlib
import importlib.util
import io
import json
import platform
import re
import subprocess
import sys
import sysconfig
import tarfile
from pathlib import Path

import boto3

PACKAGES = "awslambdaric runtime_client simplejson snapshot_restore_py botocore dateutil jmespath six urllib3".split()
UNUSED = re.compile(r"(site-packages|dist-packages|config-[^/]*|test|idlelib|tkinter|ensurepip|lib2to3|pydoc_data)(/|$)")
# Of botocore's service models, only these are needed.
UNUSED_MODELS = re.compile(r"data/(?!sts/|secretsmanager/)[^/]+/")


def files_below(root, unused):
    files = (path for path in root.rglob("*") if path.is_file() and ".opt-" not in path.name)
    return [path for path in files if not unused.match(str(path.relative_to(root)))]


def layer():
    """Returns the layer as a tar archive, and the path of Python in it."""
    python = Path(sys.executable).resolve()
    files = {str(path): path for path in [python, *files_below(Path(sysconfig.get_path("stdlib")), UNUSED)]}
    for origin in (Path(spec.origin) for name in PACKAGES if (spec := importlib.util.find_spec(name))):
        package = origin.parent if origin.name == "__init__.py" else origin
        for path in files_below(package, UNUSED_MODELS) if package.is_dir() else [package]:
            files[f"/packages/{path.relative_to(package.parent)}"] = path
    binaries = [python, *(path for path in files.values() if path.suffix == ".so")]
    libraries = subprocess.run(["ldd", *binaries], capture_output=True, text=True, check=False).stdout
    files |= {path: Path(path) for path in re.findall(r"(/\S+) \(0x", libraries)}
    files["/packages/builtin.py"] = Path(__file__).with_name("function_handler.py")
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", dereference=True) as tar:
        for name, path in sorted(files.items()):
            tar.add(path, arcname=str(Path(name).relative_to("/")))
    return archive.getvalue(), str(python)


def push():
    """Returns the image's URI."""
    ecr = boto3.client("ecr")
    uri = ecr.create_repository(repositoryName="runtime")["repository"]["repositoryUri"]

    def digest(content):
        return "sha256:" + hashlib.sha256(content).hexdigest()

    def upload(media_type, content):
        started = ecr.initiate_layer_upload(repositoryName="runtime")
        part_bytes = started["partSize"]
        upload = {"repositoryName": "runtime", "uploadId": started["uploadId"]}
        for start in range(0, len(content), part_bytes):
            part = content[start : start + (part_bytes)]
            ecr.upload_layer_part(**upload, partFirstByte=start, partLastByte=start + len(part) - 1, layerPartBlob=part)
        ecr.complete_layer_upload(**upload, layerDigests=[digest(content)])
        return {"mediaType": f"application/vnd.oci.image.{media_type}", "digest": digest(content), "size": len(content)}

    archive, python = layer()
    config = {
        "architecture": "arm64" if platform.machine() == "aarch64" else "amd64",
        "os": "linux",
        "config": {"Entrypoint": [python, "-m", "awslambdaric"], "Env": ["PYTHONPATH=/packages", "PYTHONUNBUFFERED=1"]},
        "rootfs": {"type": "layers", "diff_ids": [digest(archive)]},
    }
    manifest = {
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": upload("config.v1+json", json.dumps(config).encode()),
        "layers": [upload("layer.v1.tar+gzip", gzip.compress(archive, compresslevel=1))],
    }
    ecr.put_image(repositoryName="runtime", imageManifest=json.dumps(manifest), imageTag="1")
    return f"{uri}:1"
