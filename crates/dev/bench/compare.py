#!/usr/bin/env python3
"""Compares two builds of Barque in turns, each with its own benchmark code.

    cargo xtask bench compare BASELINE CURRENT [CASE..] [--rounds 2] [--results DIRECTORY]

BASELINE and CURRENT are directories with `barque` and `barque-bench`, built with the same profile. It requires root
and `etcd`. A run adds its rounds to those in `--results`, and `--rounds 0` only prints them. A round of all cases takes
about six minutes on two cores. If a case fails, the others still run, and the exit status is 1.
"""

import argparse
import collections
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import statistics
import sys
import tempfile
import time

from launcher import Failure, Launcher, spawn

SIDES = ("baseline", "current")
# The arguments of `barque-bench`, which every version understands. This script measures `idle` itself.
CASES = {
    "idle": None,
    "core": "placement state reconcile --quick",
    "writes": "writes --quick --sizes 1,64",
    "failover": "failover --quick",
    "start": "start",
    "fleet": "fleet --quick --sizes 1000",
    "api": "api --quick --calls describe-tasks,list-tasks,run-task",
}
# Patterns for parts of the names of rows in `c701160`, and their current wording.
RENAMED = {
    "reports of RUNNING": "RUNNING reports",
    "reports of STOPPED": "STOPPED reports",
    "all of these": "total",
    "held up by": "blocked by",
    "with a memberOf,": "with a memberOf constraint,",
    "health checks, which ask no other master": "health checks (no replication)",
    "half of its highest rate": "half of peak rate",
    "processor time for one": "CPU time per call",
    "processor time": "CPU time",
    "written to disks for one write": "disk writes per write",
    "leader t.+ stop, time without a write": "leader stopped gracefully, write downtime",
    "a container started": "container start latency",
    "for one that joins": "per instance joined",
    "for a task that starts": "per task started",
    "for a task that is replaced": "per task replaced",
    "master at rest, share of a core: a heartbeat a second": "idle master, CPU: 1 s heartbeat",
    "called lost": "marked lost",
    "started in vain": "started unnecessarily",
    "the same with the leader killed in its middle": "rolling update with the leader killed midway",
    "until all tasks run elsewhere": "time until all tasks are replaced",
}
DIMENSIONS = ("clients", "instances", "tasks", "services")
# `c701160` unmaps its code pages after 15 seconds, which would lower its PSS.
SETTLE_S, IDLE_S = 3, 10
TOLERANCE = 1.1
CASE_TIMEOUT_S = 300


def field(path, name):
    """Returns the number after `name` in a file of /proc."""
    lines = pathlib.Path(path).read_text().splitlines()
    return next((float(line.split()[1]) for line in lines if line.startswith(name)), 0)


def threads(pid):
    return list(pathlib.Path(f"/proc/{pid}/task").iterdir())


def descendants(pid):
    children = []
    # The process or one of its threads may exit at any time.
    with contextlib.suppress(OSError):
        for thread in threads(pid):
            with contextlib.suppress(OSError):
                children += (thread / "children").read_text().split()
    return children + [each for child in children for each in descendants(child)]


def masters_anonymous_mib(pid):
    """Returns the anonymous memory of the largest master below a process."""
    try:
        commands = {each: pathlib.Path(f"/proc/{each}/cmdline").read_bytes() for each in descendants(pid)}
        masters = [each for each, command in commands.items() if b"\0server\0" in command]
        return max((field(f"/proc/{each}/status", "RssAnon:") / 1024 for each in masters), default=0)
    except OSError:
        # A process has just exited.
        return 0


def wakeups(pid):
    """Returns how often each thread of a process has been woken."""
    counts = {thread: field(thread / "status", "voluntary_ctxt_switches:") for thread in threads(pid)}
    return collections.Counter(counts)


def cpu_time_s(pid):
    """Reads the clock of `clock_getcpuclockid`, which is finer than /proc and includes threads that have exited."""
    return time.clock_gettime(~pid << 3 | 2)


def measure_idle(build):
    """Measures three masters and an agent without any load."""
    with Launcher() as launcher:
        processes = launcher.dev(build / "barque", agents=1, runtime="oci", ports_from=27100)
        time.sleep(SETTLE_S)
        roles = {role: [each["pid"] for each in processes[f"{role}s"]] for role in ("master", "agent")}
        before = {pid: (wakeups(pid), cpu_time_s(pid)) for pids in roles.values() for pid in pids}
        time.sleep(IDLE_S)
        figures = {
            ("PSS", "MiB"): lambda pid: field(f"/proc/{pid}/smaps_rollup", "Pss:") / 1024,
            ("anonymous memory", "MiB"): lambda pid: field(f"/proc/{pid}/status", "RssAnon:") / 1024,
            ("threads", ""): lambda pid: len(threads(pid)),
            ("wakeups per second", ""): lambda pid: (wakeups(pid) - before[pid][0]).total() / IDLE_S,
            ("CPU", "%"): lambda pid: (cpu_time_s(pid) - before[pid][1]) / IDLE_S * 100,
        }
        return [
            {"name": f"idle {role}: {name}", "unit": unit, "value": statistics.mean(map(read, pids))}
            for role, pids in roles.items()
            for (name, unit), read in figures.items()
        ]


def measure_suites(build, scratch, case):
    # Without Docker and runc, the suites skip their slow comparisons with those.
    (scratch / "etcd").symlink_to(shutil.which("etcd") or sys.exit("etcd is not installed"))
    environment = {**os.environ, "PATH": str(scratch), "DOCKER_HOST": f"unix://{scratch}/none"}
    output = ["--json", scratch / "out.json", "--plot", scratch / "out.svg"]
    command = [build / "barque-bench", *CASES[case].split(), *output]
    bench = spawn(*command, env=environment, stderr=None)
    peak_mib, deadline = 0, time.monotonic() + CASE_TIMEOUT_S
    try:
        while bench.poll() is None:
            if time.monotonic() > deadline:
                raise Failure(f"timed out after {CASE_TIMEOUT_S} s")
            peak_mib = max(peak_mib, masters_anonymous_mib(bench.pid))
            time.sleep(0.5)
    finally:
        if bench.poll() is None:
            # `barque dev`, etcd and simulated instances would outlive the benchmark and keep their ports.
            for pid in [bench.pid, *descendants(bench.pid)]:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)
            bench.wait()
    measures = json.loads((scratch / "out.json").read_text())["measures"]
    if not measures:
        raise Failure("no suite produced a result")
    peak = {"name": f"{case}: peak anonymous memory of a master", "unit": "MiB", "value": peak_mib}
    return measures + ([peak] if peak_mib else [])


def label(measure):
    name = measure["name"] + ","
    for old, new in RENAMED.items():
        name = re.sub(old, new, name)
    return ", ".join([name[:-1], *(f"{measure[each]:.0f} {each}" for each in DIMENSIONS if each in measure)])


def print_table(results, cases):
    """Prints the medians of the rows that both builds have. The cost is above 1 if the current build is worse."""
    print("| Measure | Baseline | Current | Cost | |\n|---|---|---|---|---|")
    rows = collections.defaultdict(lambda: ([], []))
    for case in cases:
        for index, side in enumerate(SIDES):
            for path in sorted(results.glob(f"{case}-{side}-*.json")):
                for measure in json.loads(path.read_text()):
                    # A percentile is null if no call completed in the measured period.
                    if measure["value"] is not None:
                        rows[label(measure), measure["unit"]][index].append(measure["value"])
    for (name, unit), values in rows.items():
        if not all(values) or "etcd" in name:
            continue
        # For a rate, the roles in the ratio are swapped.
        low, high = values[::-1] if unit.endswith("/s") else values
        low_median, high_median = statistics.median(low), statistics.median(high)
        cost = high_median / low_median if low_median else float("inf") if high_median else 1
        verdict = "" if cost <= TOLERANCE else "worse" if min(high) > max(low) else "worse, but rounds overlap"
        baseline, current = (f"{float(f'{statistics.median(each):.3g}'):g} {unit}".strip() for each in values)
        print(f"| {name} | {baseline} | {current} | {cost:.2f} | {verdict} |")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for side in SIDES:
        parser.add_argument(side, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"default: {' '.join(CASES)}")
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--results", type=pathlib.Path, help="directory that keeps the figures of each round")
    options = parser.parse_args()
    cases = options.cases or list(CASES)
    if unknown := set(cases) - set(CASES):
        parser.error(f"unknown cases: {', '.join(unknown)}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    failures = []
    with tempfile.TemporaryDirectory() as temporary:
        results = options.results or pathlib.Path(temporary)
        results.mkdir(parents=True, exist_ok=True)
        for case in cases * options.rounds:
            number = min(len(list(results.glob(f"{case}-{side}-*.json"))) for side in SIDES)
            for side in SIDES[:: -1 if number % 2 else 1]:
                print(f"{case}, round {number + 1}: {side}", file=sys.stderr)
                try:
                    with tempfile.TemporaryDirectory() as scratch:
                        build = getattr(options, side)
                        measures = measure_suites(build, pathlib.Path(scratch), case) if CASES[case] else measure_idle(build)
                    (results / f"{case}-{side}-{number}.json").write_text(json.dumps(measures))
                except (Failure, OSError) as error:
                    failures.append(f"FAILED: {case}, round {number + 1}, {side}: {error}")
                    print(failures[-1], file=sys.stderr)
        print_table(results, cases)
    return "\n".join(failures) or 0


if __name__ == "__main__":
    sys.exit(main())
