"""Runs three masters under callgrind, and sends requests to them."""

import os
import re
import signal
import struct
import subprocess
from pathlib import Path

import boto3
import botocore.config

from launcher import Failure, Launcher, spawn, stop

# How much slower than the real one the clock of the masters and agents runs.
SLOWDOWN = 40
TIMEOUT_S = 600
# The size of the smallest successful response of the workloads.
RESPONSE_BYTES_MIN = 112
# Callgrind counts `rep movsb` once per byte, which would overstate large copies.
NO_REP_MOVSB = {"GLIBC_TUNABLES": "glibc.cpu.x86_rep_movsb_threshold=0x10000000"}


def field(number, value):
    """Encodes a length-delimited protobuf field of less than 128 bytes."""
    return bytes([number << 3 | 2, len(value)]) + value


class Cluster(Launcher):
    """An installation whose processes are killed when the context ends."""

    def __init__(self, barque, output):
        super().__init__()
        self.barque = barque
        self.output = output

    def slowed(self, name):
        """Returns the options of a process with a slow clock, whose graceful shutdown would take too long."""
        return {"env": os.environ | self.environment, "log": self.output / f"{name}.log", "stop_signal": signal.SIGKILL}

    def until(self, goal, attempt, interval_s=3):
        # Each poll adds to the instruction counts.
        return super().until(goal, attempt, interval_s, TIMEOUT_S)

    def configure(self):
        """Lets `barque dev` write the configuration, whose format depends on the version, and returns its description."""
        description = self.dev(self.barque)
        stop(self.processes.pop())
        return description

    def start(self):
        library, source = self.scratch / "slow_clock.so", Path(__file__).with_name("slow_clock.c")
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", f"-DSLOWDOWN={SLOWDOWN}", source, "-o", library], check=True)
        self.environment, dev = {"LD_PRELOAD": str(library)} | NO_REP_MOVSB, self.configure()
        self.urls, self.pids = [master["grpc"] for master in dev["masters"]], []
        for master in dev["masters"]:
            valgrind = "valgrind --tool=callgrind --instr-atstart=no --fair-sched=yes".split()
            valgrind.append(f"--callgrind-out-file={self.output / master['name']}")
            server = [self.barque, "server", "--config", f"{master['data_dir']}.toml"]
            self.pids.append(self.spawn(*valgrind, *server, **self.slowed(master["name"])).pid)
        keys = {f"aws_{name}": dev[name] for name in ["access_key_id", "secret_access_key"]}
        config = botocore.config.Config(read_timeout=TIMEOUT_S, proxies={})
        self.ecs = boto3.client("ecs", endpoint_url=dev["aws"], region_name=dev["region"], config=config, **keys)
        self.until("the masters elect a leader", self.counts)
        self.control("instrumentation", "on")

    def control(self, *command):
        for pid in self.pids:
            subprocess.run(["vgdb", f"--pid={pid}", *command], check=True, capture_output=True)

    def counts(self):
        return self.ecs.describe_clusters()["clusters"][0]

    def simulate(self, instances):
        self.fleet(self.barque, self.urls, "fleet", "us-east-1", instances, **self.slowed("agent"))

    def call(self, method, message, calls, clients):
        """Makes `calls` gRPC calls from `clients` clients of each master."""
        body = self.scratch / "body"
        body.write_bytes(struct.pack(">BI", 0, len(message)) + message)
        command = ["h2load", f"-n{calls}", f"-c{clients}", "-d", body, "-H", "content-type: application/grpc"]
        commands = [[*command, "-H", "te: trailers", f"{url}/barque.control.v1.{method}"] for url in self.urls]
        for process in [spawn(*each, stdout=subprocess.PIPE, stderr=None, text=True) for each in commands]:
            report = process.communicate(timeout=TIMEOUT_S)[0]
            # A gRPC error also has status 200, but no body.
            size = re.search(r"\((\d+)\) data", report)
            if f" {calls} 2xx" not in report or not size or int(size[1]) < calls * RESPONSE_BYTES_MIN:
                raise Failure(f"calls to {method} failed:\n{report}")
