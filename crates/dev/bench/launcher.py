"""Starts, awaits and stops the processes of the Python benchmarks."""

import contextlib
import json
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path

# The default timeout of a step. It is long because the host may be busy.
TIMEOUT_S = 300
STOP_TIMEOUT_S = 60


class Failure(Exception):
    """A step of a benchmark did not succeed."""


def run(*command):
    """Runs a command to its end, and returns its output. Raises Failure unless it exits with 0."""
    result = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=TIMEOUT_S)
    if result.returncode != 0:
        raise Failure(f"{' '.join(map(str, command))} failed: {result.stderr or result.stdout}")
    return result.stdout


def spawn(*command, log=None, **options):
    """Starts a process that the caller stops. By default, its output is appended to the file `log`, or discarded."""
    with open(log or "/dev/null", "a") as output:
        return subprocess.Popen([str(word) for word in command], **{"stdout": output, "stderr": output} | options)


def stop(process, stop_signal=signal.SIGTERM):
    """Signals a process and waits for it. Kills it if it has not exited after STOP_TIMEOUT_S."""
    process.send_signal(stop_signal)
    try:
        process.wait(STOP_TIMEOUT_S)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def until(goal, attempt, interval_s=1, timeout_s=TIMEOUT_S, processes=()):
    """Calls `attempt` until it returns a true value without an error, and returns that value.

    Raises Failure after the timeout, or as soon as one of `processes` has exited.
    """
    deadline = time.monotonic() + timeout_s
    outcome = None
    while time.monotonic() < deadline:
        for process in processes:
            if process.poll() is not None:
                raise Failure(f"`{' '.join(process.args)}` exited with status {process.returncode} before {goal}")

        try:
            if outcome := attempt():
                return outcome
        except Exception as error:
            outcome = error
        time.sleep(interval_s)
    raise Failure(f"timed out waiting until {goal}; the last result was {outcome!r}")


def toml(settings):
    """Formats a dictionary of scalars and lists as TOML."""
    return "".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items())


class Launcher(contextlib.ExitStack):
    """Owns processes and the temporary directory `scratch`. They end with the context, also after SIGTERM."""

    def __init__(self):
        super().__init__()
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        self.scratch = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.processes = []

    def spawn(self, *command, stop_signal=signal.SIGTERM, **options):
        """Starts a process that receives `stop_signal` when the context ends."""
        process = spawn(*command, **options)
        self.callback(stop, process, stop_signal)
        self.processes.append(process)
        return process

    def until(self, goal, attempt, interval_s=0.1, timeout_s=TIMEOUT_S):
        """Waits like the function `until`, and watches all processes of this launcher."""
        return until(goal, attempt, interval_s, timeout_s, self.processes)

    def until_listening(self, port):
        """Waits until a TCP port on loopback accepts connections."""

        def is_listening():
            with socket.create_connection(("127.0.0.1", port)):
                return True

        self.until(f"port {port} accepts connections", is_listening)

    def dev(self, barque, **flags):
        """Starts `barque dev`, by default without agents, and returns its description from dev.json."""
        data_dir = self.scratch / "dev"
        log = self.scratch / "dev.log"
        flags = {"agents": 0, "runtime": "sim", "data_dir": data_dir} | flags
        self.spawn(barque, "dev", *(f"--{name.replace('_', '-')}={value}" for name, value in flags.items()), log=log)

        describe = lambda: json.loads((data_dir / "dev.json").read_text())
        try:
            return self.until("the installation is ready", describe, interval_s=0.1)
        except Failure as failure:
            raise Failure(f"{failure}:\n{log.read_text()}") from None

    def fleet(self, barque, urls, name, zone, instances, **options):
        """Starts one agent process that simulates instances with four cores and 16 GiB each."""
        settings = {
            "name": name,
            "zone": zone,
            "masters": [url.removeprefix("http://") for url in urls],
            "data_dir": str(self.scratch / name),
            "runtime": "sim",
            "instances": instances,
            "cpu_units": 4096,
            "memory_mib": 16384,
        }
        config = self.scratch / f"{name}.toml"
        config.write_text(toml(settings))
        self.spawn(barque, "agent", "--config", config, **options)
