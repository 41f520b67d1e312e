"""Shared helpers for the tests of EKS: the AWS CLI, kubectl, images, and a client that writes continuously."""

import base64
import concurrent.futures
import hashlib
import http.client
import io
import json
import os
import re
import shutil
import ssl
import subprocess
import sys
import tarfile
import threading
import time
import urllib.parse

import boto3

# Starting Kubernetes on a small machine can starve the masters into elections.
os.environ.update(AWS_RETRY_MODE="standard", AWS_MAX_ATTEMPTS="10")
BARQUE = os.environ.get("BARQUE", "barque")
eks = boto3.client("eks")
iam = boto3.client("iam")


def run(*command, stdin=None, check=True):
    """Returns a command's output. Without `check`, it returns the error output if the command fails."""
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=600, check=False)
    assert not (check and result.returncode), f"{' '.join(command)} failed:\n{result.stdout}{result.stderr}"
    return (result.stderr if result.returncode else result.stdout).strip()


def aws(*arguments):
    output = run(sys.executable, "-m", "awscli", "--output", "json", *arguments)
    return json.loads(output) if output.startswith("{") else output


def kubectl(*arguments, **options):
    return run("kubectl", *arguments, **options)


def get(*arguments):
    return json.loads(kubectl("get", "-o", "json", *arguments))


def apply(*objects, options=()):
    kubectl("apply", *options, "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def manifest(api_version, kind, name, **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


def until(description, observe, accept=bool, timeout_s=600):
    """Polls until `accept` is true for the result of `observe`, and returns that result."""
    start = time.monotonic()
    while not accept(result := observe()):
        assert time.monotonic() - start < timeout_s, f"timed out waiting until {description}; last saw {result}"
        time.sleep(1)
    print(f"{description}: {time.monotonic() - start:.0f} s", flush=True)
    return result


def create_role(name, service, policy):
    statement = {"Effect": "Allow", "Principal": {"Service": f"{service}.amazonaws.com"}, "Action": "sts:AssumeRole"}
    trust = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    arn = iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.attach_role_policy(RoleName=name, PolicyArn=f"arn:aws:iam::aws:policy/{policy}")
    return arn


def push_kubernetes_images(*versions):
    run(BARQUE, "kubernetes", "images", *versions)


def push_tools_image(directory):
    """Pushes an image with this machine's BusyBox and OpenSSL as `tools:1`."""
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", dereference=True) as archive:
        for name in ("busybox", "openssl"):
            archive.add(shutil.which(name), f"bin/{name}")
            for library in re.findall(r"(/\S+) \(0x", run("ldd", shutil.which(name), check=False)):
                archive.add(library, library[1:])
        for applet in set(run("busybox", "--list").split()) - {"busybox"}:
            link = tarfile.TarInfo(f"bin/{applet}")
            link.type, link.linkname = tarfile.SYMTYPE, "busybox"
            archive.addfile(link)
    config = {
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine],
        "os": "linux",
        "config": {"Env": ["PATH=/bin"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer.getvalue()).hexdigest()}"]},
    }
    index = [{"Config": "config.json", "RepoTags": ["tools:1"], "Layers": ["layer.tar"]}]
    files = {"layer.tar": layer.getvalue(), "config.json": json.dumps(config).encode()}
    with tarfile.open(f"{directory}/tools.tar", "w") as archive:
        for name, content in {**files, "manifest.json": json.dumps(index).encode()}.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    run(BARQUE, "image", "push", "--archive", f"{directory}/tools.tar", "tools:1")


def use_service_account():
    """Switches kubectl to an administrator's token, which spares each command the start of the AWS CLI."""
    kubectl("create", "serviceaccount", "test")
    kubectl("create", "clusterrolebinding", "test", "--clusterrole=cluster-admin", "--serviceaccount=default:test")
    kubectl("config", "set-credentials", "test", "--token", kubectl("create", "token", "test", "--duration=4h"))
    kubectl("config", "set-context", "--current", "--user=test")


class Writer(threading.Thread):
    """Updates a ConfigMap five times a second while it is used as a context manager."""

    def __init__(self):
        super().__init__(daemon=True)
        config = json.loads(kubectl("config", "view", "--minify", "--raw", "-o", "json"))
        cluster, self.token = config["clusters"][0]["cluster"], config["users"][0]["user"]["token"]
        self.address = urllib.parse.urlparse(cluster["server"]).netloc
        self.tls = ssl.create_default_context(cadata=base64.b64decode(cluster["certificate-authority-data"]).decode())
        self.is_stopping = threading.Event()
        self.succeeded_at, self.failures = [], []

    def __enter__(self):
        apply(manifest("v1", "ConfigMap", "writes"))
        self.start()
        self.wait_for_writes(1)
        return self

    def __exit__(self, *_):
        self.is_stopping.set()
        self.join()
        gap = max(later - earlier for earlier, later in zip(self.succeeded_at, self.succeeded_at[1:]))
        # An assertion prints the failures, of which there can be hundreds.
        count, self.failures = len(self.failures), sorted(set(self.failures))
        print(f"{len(self.succeeded_at)} writes, {count} failed, longest gap {gap:.1f} s", flush=True)

    def wait_for_writes(self, count):
        target = len(self.succeeded_at) + count + 1
        until("writes succeed", lambda: (len(self.succeeded_at), self.failures[-1:]), lambda seen: seen[0] >= target)

    def run(self):
        # A write that hangs, such as one that was forwarded to a lost etcd leader, must not hold up the next ones.
        with concurrent.futures.ThreadPoolExecutor(max_workers=80) as pool:
            while not self.is_stopping.wait(0.2):
                pool.submit(self.write)

    def write(self):
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/merge-patch+json"}
        connection = http.client.HTTPSConnection(self.address, context=self.tls, timeout=15)
        try:
            body = json.dumps({"data": {"count": str(len(self.succeeded_at))}})
            connection.request("PATCH", "/api/v1/namespaces/default/configmaps/writes", body, headers)
            response = connection.getresponse()
            if response.status == 200:
                self.succeeded_at.append(time.monotonic())
            # Kubernetes clients repeat a request that the server asks them to repeat.
            elif not response.getheader("Retry-After"):
                self.failures.append(f"{response.status} {response.read(300)}")
        except (OSError, http.client.HTTPException) as error:
            self.failures.append(repr(error))
        finally:
            connection.close()
