"""Compares the push and pull of one large layer with `docker-registry`, and measures the master's memory.

    cargo xtask bench registry [--megabytes 1000] [--rounds 3] [--masters 1] [--ports-from 17010]

It requires boto3 and `docker-registry`. Both servers store their data under TMPDIR and take turns. The client
sends the requests that Docker sends: POST, one streaming PATCH, PUT, and later GET.
"""

import argparse
import hashlib
import http.client
import json
import os
import pathlib
import re
import statistics
import time

import boto3

from launcher import Launcher

MEGABYTE = 1_000_000


def write_layer(path, megabytes):
    """Writes incompressible data, and returns its digest."""
    digest = hashlib.sha256()
    with path.open("wb") as file:
        for _ in range(megabytes):
            block = os.urandom(MEGABYTE)
            digest.update(block)
            file.write(block)
    return f"sha256:{digest.hexdigest()}"


class Registry:
    def __init__(self, address, headers):
        self.address, self.headers = address, headers

    def call(self, method, url, status, file=None):
        connection = http.client.HTTPConnection(self.address)
        length = {"Content-Length": str(os.fstat(file.fileno()).st_size)} if file else {}
        connection.request(method, url.removeprefix(f"http://{self.address}"), headers=self.headers | length)
        if file:
            connection.sock.sendfile(file)
        response = connection.getresponse()
        assert response.status == status, f"{method} {url}: {response.status} {response.read()}"
        return response

    def push(self, layer, digest):
        url = self.call("POST", "/v2/bench/blobs/uploads/", 202).getheader("Location")
        with layer.open("rb") as file:
            url = self.call("PATCH", url, 202, file).getheader("Location")
        self.call("PUT", f"{url}{'&' if '?' in url else '?'}digest={digest}", 201)

    def pull(self, layer, digest):
        response, buffer, size = self.call("GET", f"/v2/bench/blobs/{digest}", 200), bytearray(1 << 20), 0
        while count := response.readinto(buffer):
            size += count
        assert size == layer.stat().st_size, size

    def verify(self, digest):
        response = self.call("GET", f"/v2/bench/blobs/{digest}", 200)
        assert f"sha256:{hashlib.file_digest(response, 'sha256').hexdigest()}" == digest


def log_in(dev):
    ecr = boto3.client(
        "ecr",
        endpoint_url=dev["aws"],
        region_name=dev["region"],
        aws_access_key_id=dev["access_key_id"],
        aws_secret_access_key=dev["secret_access_key"],
    )
    ecr.create_repository(repositoryName="bench")
    token = ecr.get_authorization_token()["authorizationData"][0]["authorizationToken"]
    return Registry(dev["masters"][0]["aws"].removeprefix("http://"), {"Authorization": f"Basic {token}"})


def memory_mib(process, field):
    return int(re.search(rf"{field}:\s+(\d+) kB", (process / "status").read_text())[1]) / 1024


def measure(registries, master, layer, options):
    # This resets the peak to the current resident size.
    (master / "clear_refs").write_text("5")
    idle_mib = memory_mib(master, "VmRSS")
    seconds = {(name, step): [] for name in registries for step in ["push", "pull"]}
    for _ in range(options.rounds):
        digest = write_layer(layer, options.megabytes)
        for (name, step), durations in seconds.items():
            os.sync()
            start = time.monotonic()
            getattr(registries[name], step)(layer, digest)
            durations.append(time.monotonic() - start)
    registries["barque"].verify(digest)
    for (name, step), durations in seconds.items():
        rounds = " ".join(f"{duration:.2f}" for duration in durations)
        print(f"{name:16} {step}  {options.megabytes / statistics.median(durations):6.0f} MB/s  (seconds: {rounds})")
    for step in ["push", "pull"]:
        ratio = statistics.median(seconds["docker-registry", step]) / statistics.median(seconds["barque", step])
        print(f"{step} speed relative to docker-registry: {ratio:.2f} (target: at least 1)")
    print(f"additional peak memory of the master: {memory_mib(master, 'VmHWM') - idle_mib:.0f} MiB (target: under 64)")


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("barque", help="built by xtask, unless you pass --barque PATH")
    for option, default in [("--megabytes", 1000), ("--rounds", 3), ("--masters", 1), ("--ports-from", 17010)]:
        parser.add_argument(option, type=int, default=default)
    options = parser.parse_args()
    with Launcher() as launcher:
        scratch = launcher.scratch
        port = options.ports_from - 1
        storage = {"filesystem": {"rootdirectory": str(scratch / "baseline")}}
        settings = {"version": "0.1", "storage": storage, "http": {"addr": f"127.0.0.1:{port}"}}
        (scratch / "baseline.yml").write_text(json.dumps(settings))
        launcher.spawn("docker-registry", "serve", scratch / "baseline.yml")
        launcher.until_listening(port)
        dev = launcher.dev(options.barque, masters=options.masters, ports_from=options.ports_from)
        registries = {"barque": log_in(dev), "docker-registry": Registry(f"127.0.0.1:{port}", {})}
        measure(registries, pathlib.Path(f"/proc/{dev['masters'][0]['pid']}"), scratch / "layer", options)


main()
