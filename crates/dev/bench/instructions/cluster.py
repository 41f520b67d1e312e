"""Runs three masters under callgrind, and sends requests to them."""

import contextlib
import json
import os
import re
import signal
import struct
import subprocess
import time
from pathlib import Path

import boto3
import botocore.config
import botocore.exceptions

# How much slower than the real one the clock of the masters and agents runs.
SLOWDOWN = 40
TIMEOUT_S = 600
# The size of the smallest successful response of the workloads.
RESPONSE_BYTES_MIN = 112
# Callgrind counts `rep movsb` once per byte, which would overstate large copies.
NO_REP_MOVSB = {"GLIBC_TUNABLES": "glibc.cpu.x86_rep_movsb_threshold=0x10000000"}


class Failure(Exception):
    """A build did not complete the workload."""


def field(number, value):
    """Encodes a length-delimited protobuf field of less than 128 bytes."""
    return bytes([number << 3 | 2, len(value)]) + value


class Cluster(contextlib.ExitStack):
    """An installation whose processes are killed when the context ends."""

    def __init__(self, barque, scratch, output):
        super().__init__()
        self.barque, self.scratch, self.output, self.processes = barque, scratch, output, []

    def spawn(self, name, command, environment):
        log = self.enter_context(open(self.output / f"{name}.log", "w"))
        process = subprocess.Popen(command, env=os.environ | environment, stdout=log, stderr=log)
        self.callback(process.wait)
        self.callback(process.kill)
        self.processes.append(process)
        return process

    def until(self, description, condition, interval_s=3):
        deadline = time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline:
            if any(process.poll() is not None for process in self.processes):
                raise Failure(f"a process exited before {description}; see the logs in {self.output}")
            with contextlib.suppress(botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError):
                if condition():
                    return
            time.sleep(interval_s)
        raise Failure(f"timed out waiting until {description}")

    def configure(self):
        """Lets `barque dev` write the configuration, whose format depends on the version, and returns its description."""
        data = self.scratch / "dev"
        dev = self.spawn("dev", [self.barque, "dev", "--agents", "0", "--runtime", "sim", "--data-dir", data], {})
        self.until("`barque dev` starts", (data / "dev.json").exists, interval_s=0.1)
        description = json.loads((data / "dev.json").read_text())
        dev.send_signal(signal.SIGINT)
        self.processes.pop().wait()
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
            self.pids.append(self.spawn(master["name"], valgrind + server, self.environment).pid)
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
        masters, data = [url.removeprefix("http://") for url in self.urls], str(self.scratch / "fleet")
        settings = {"name": "fleet", "zone": "us-east-1", "masters": masters, "data_dir": data, "runtime": "sim"}
        settings |= {"instances": instances, "cpu_units": 4096, "memory_mib": 16384}
        config = self.scratch / "fleet.toml"
        config.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items()))
        self.spawn("agent", [self.barque, "agent", "--config", config], self.environment)

    def call(self, method, message, calls, clients):
        """Makes `calls` gRPC calls from `clients` clients of each master."""
        body = self.scratch / "body"
        body.write_bytes(struct.pack(">BI", 0, len(message)) + message)
        command = ["h2load", f"-n{calls}", f"-c{clients}", "-d", body, "-H", "content-type: application/grpc"]
        commands = [[*command, "-H", "te: trailers", f"{url}/barque.control.v1.{method}"] for url in self.urls]
        for process in [subprocess.Popen(each, stdout=subprocess.PIPE, text=True) for each in commands]:
            report = process.communicate(timeout=TIMEOUT_S)[0]
            # A gRPC error also has status 200, but no body.
            size = re.search(r"\((\d+)\) data", report)
            if f" {calls} 2xx" not in report or not size or int(size[1]) < calls * RESPONSE_BYTES_MIN:
                raise Failure(f"calls to {method} failed:\n{report}")
