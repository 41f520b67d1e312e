"""Runs an installation under steady load and leader kills, and fails unless its use of resources levels off.

    cargo xtask bench soak [--minutes 60] [--output soak-results]

It requires boto3, nginx, iproute2 and nftables. It runs in its own network, mount and PID namespaces. The output
directory receives samples.csv, report.json and the logs of the processes.
"""

import argparse
import collections
import contextlib
import csv
import doctest
import functools
import json
import os
import signal
import sys
import tempfile
import threading
import time
from pathlib import Path

# The launcher is in the parent directory.
sys.path.append(str(Path(__file__).resolve().parents[1]))

import resources
import verdict
from installation import MASTERS, SURVIVOR, Installation
from launcher import Failure, run, spawn
from workload import Workload

REQUESTS_PER_S, WRITES_PER_S = 20, 16
# Several writers sustain the rate while the host is busy.
WRITERS = 4
# The number of entries that fill a master's history for watches.
HISTORY_ENTRIES = 32_768
# The least time between the end of a deployment and its sample.
SETTLE_S = 3
# The shell reaps orphans as process 1 of the namespace. When it exits, the kernel kills all other processes.
ISOLATE = [*"unshare --net --propagation=slave --pid --mount-proc --kill-child sh -c".split(), '"$@"; exit $?', "sh"]


def repeat(activity, interval_s, failures):
    """Starts a round of `activity` at most once per interval, until one fails."""

    def rounds():
        try:
            while True:
                due = time.monotonic() + interval_s
                activity()
                time.sleep(max(0, due - time.monotonic()))
        except Exception as error:
            failures.append(f"{type(error).__name__}: {error}")

    threading.Thread(target=rounds, daemon=True).start()


def start_workload(installation, options, failures):
    workload = Workload(installation)
    repeat(workload.send_request, 1 / REQUESTS_PER_S, failures)
    for _ in range(WRITERS):
        repeat(workload.write_tags, WRITERS / WRITES_PER_S, failures)
    repeat(workload.read_logs, 20, failures)
    repeat(workload.read_state, 5, failures)
    repeat(workload.watch, 30, failures)
    repeat(functools.partial(workload.kill_leader, options.kill_interval_s), options.kill_interval_s, failures)
    return workload


def observe(installation, workload, options, failures):
    """Deploys and samples in turns, so that all samples have the same tasks. Returns the series and the task count."""
    series, tasks, start = collections.defaultdict(list), set(), time.monotonic()
    create = functools.partial(open, mode="w", buffering=1)
    with create(options.output / "samples.csv") as file, create(options.scratch / "tasks") as ids:
        writer = csv.writer(file)
        writer.writerow(["seconds", "subject", "resource", "value"])
        while not failures and (elapsed_s := time.monotonic() - start) < options.minutes * 60:
            try:
                workload.deploy()
            except Failure as failure:
                failures.append(str(failure))
            time.sleep(max(SETTLE_S, start + elapsed_s + options.deploy_interval_s - time.monotonic()))
            for task in resources.task_ids(options.scratch) - tasks:
                tasks.add(task)
                print(task, file=ids)
            for key, value in resources.sample(installation, tasks).items():
                series[key].append(value)
                writer.writerow([round(time.monotonic() - start), *key, round(value, 2)])
            for name, process in dict(installation.processes).items():
                if process.poll() is not None and installation.processes.get(name) is process:
                    failures.append(f"{name} exited with status {process.returncode}")
    return series, len(tasks)


def soak(options):
    """Runs the test inside the namespaces, and returns whether it passed."""
    run("ip", "link", "set", "lo", "up")
    run("mount", "-t", "tmpfs", "soak", "/run")
    os.environ["no_proxy"], failures = "*", []
    installation = Installation(options.barque, options.scratch, options.output)
    workload = start_workload(installation, options, failures)
    start, cpu_start = time.monotonic(), resources.cpu_seconds()
    series, task_count = observe(installation, workload, options, failures)
    elapsed_s = time.monotonic() - start
    cpu_percent = (resources.cpu_seconds() - cpu_start) / elapsed_s * 100
    counts, failures = dict(workload.counts, tasks=task_count), list(failures)
    pids = {subject: set(series.pop((subject, resource))) for subject, resource in list(series) if resource == "PID"}
    failures += [f"{name} restarted" for name, seen in pids.items() if len(seen) > 1 and name not in MASTERS]
    failures += [f"no {name} ran" for name in ["proxy-1", "proxy-2", "zygote-1", "zygote-2"] if name not in pids]
    required = ["tasks", "deployments", "leader kills", "log events read back"]
    failures += [f"no {name}" for name in required if not counts.get(name)]
    if counts.setdefault("failed requests", 0):
        failures.append(f"{counts['failed requests']} requests failed")
    rows = verdict.evaluate(series, restarted=MASTERS[1:])
    failures += [f"{row.subject}: {row.resource} did not level off" for row in rows if row.passed is False]
    report = {"seconds": elapsed_s, "cpu_percent": cpu_percent, "counts": counts, "failures": failures}
    report["series"] = [row._asdict() for row in rows]
    (options.output / "report.json").write_text(json.dumps(report, indent=1))
    print(verdict.table(rows))
    print(f"{elapsed_s / 60:.0f} minutes, using {cpu_percent:.0f}% of a core")
    print(", ".join(f"{count:,} {name}" for name, count in sorted(counts.items())))
    applied = series[SURVIVOR, "applied index"]
    if not applied or applied[len(applied) // 2] < HISTORY_ENTRIES:
        print("The masters' buffers were still filling after half of the run. Run it for longer, or on an idle host.")
    print("\n".join(f"FAILED: {failure}" for failure in failures) or "PASSED")
    return not failures


def remove_cgroups(scratch):
    """Removes the only state that outlives the namespaces."""
    recorded = (scratch / "tasks").read_text().split() if (scratch / "tasks").exists() else []
    tasks, deadline = resources.task_ids(scratch) | set(recorded), time.monotonic() + 30
    while (remaining := resources.cgroups(tasks)) and time.monotonic() < deadline:
        for path in [path for group in remaining for path, _, _ in os.walk(group, topdown=False)]:
            # A cgroup is busy until its killed processes have exited.
            with contextlib.suppress(OSError):
                os.rmdir(path)
        time.sleep(0.1)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("barque", type=lambda path: Path(path).resolve(), help="built by xtask, unless you pass --barque PATH")
    parser.add_argument("--output", type=Path, default=Path("soak-results"), help="directory for the results")
    for option, default in {"minutes": 60, "kill-interval-s": 180, "deploy-interval-s": 15}.items():
        parser.add_argument(f"--{option}", type=float, default=default)
    parser.add_argument("--scratch", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.scratch:
        try:
            return 0 if soak(options) else 1
        except Failure as failure:
            return f"FAILED: {failure}"
    if doctest.testmod(verdict).failed:
        return "the verdict failed its own tests"
    options.output.mkdir(parents=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="soak") as scratch:
        child = spawn(*ISOLATE, sys.executable, "-B", *sys.argv, "--scratch", scratch, stdout=None, stderr=None)
        try:
            return child.wait()
        except KeyboardInterrupt:
            return "interrupted"
        finally:
            child.kill()
            child.wait()
            remove_cgroups(Path(scratch))


sys.exit(main())
