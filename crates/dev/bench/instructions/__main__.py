"""Counts the instructions that three masters execute per operation, and compares two builds by crate.

    cargo xtask bench instructions BASELINE CURRENT [--output instruction-results]

BASELINE and CURRENT are `barque` binaries, built with the same profile. It requires boto3, valgrind, h2load, iproute2 and a
C compiler, and runs in its own network namespace. The output directory receives the logs and callgrind's dumps.
"""

import argparse
import doctest
import os
import signal
import subprocess
import sys
from pathlib import Path

# The launcher is in the parent directory.
sys.path.append(str(Path(__file__).resolve().parents[1]))

import callgrind
from cluster import Cluster, field
from launcher import Failure

MASTERS, CLIENTS_PER_MASTER = 3, 21
WRITES_PER_MASTER, RUNS_PER_MASTER = 1050, 210
INSTANCES, TASKS = 200, 400
# The number of crates shown for each operation.
CRATES = 8


def write_tags(cluster, calls=WRITES_PER_MASTER):
    message = field(1, cluster.counts()["clusterArn"].encode()) + field(2, field(1, b"k") + field(2, b"v" * 100))
    cluster.call("TagService/ChangeTags", message, calls, CLIENTS_PER_MASTER)


def warm_up(cluster):
    """Runs the code that executes only once."""
    containers = [{"name": "main", "image": "any", "memory": 8}]
    cluster.ecs.register_task_definition(family="load", containerDefinitions=containers)
    write_tags(cluster, calls=2 * CLIENTS_PER_MASTER)


def register(cluster):
    cluster.simulate(INSTANCES)
    cluster.until("all instances register", lambda: cluster.counts()["registeredContainerInstancesCount"] == INSTANCES)


def start_tasks(cluster):
    cluster.ecs.create_service(serviceName="load", taskDefinition="load", desiredCount=TASKS)
    cluster.until("all tasks run", lambda: cluster.counts()["runningTasksCount"] == TASKS)


def replace_tasks(cluster):
    def is_complete():
        counts, service = cluster.counts(), cluster.ecs.describe_services(services=["load"])["services"][0]
        return (counts["runningTasksCount"], counts["pendingTasksCount"], len(service["deployments"])) == (TASKS, 0, 1)

    cluster.ecs.update_service(service="load", forceNewDeployment=True)
    cluster.until("all tasks are replaced", is_complete, interval_s=6)


def run_tasks(cluster):
    cluster.call("TaskService/RunTask", field(1, b"default") + field(2, b"load"), RUNS_PER_MASTER, CLIENTS_PER_MASTER)
    cluster.until("all tasks run", lambda: cluster.counts()["runningTasksCount"] == TASKS + MASTERS * RUNS_PER_MASTER)


# The name, the workload and the number of operations of each phase.
PHASES = [
    ("warm-up", warm_up, 0),
    ("write", write_tags, MASTERS * WRITES_PER_MASTER),
    ("registration", register, INSTANCES),
    ("task start", start_tasks, TASKS),
    ("task replacement", replace_tasks, TASKS),
    ("RunTask", run_tasks, MASTERS * RUNS_PER_MASTER),
]


def measure(barque, output):
    """Returns the profile of each phase, summed over the masters."""
    output.mkdir(parents=True)
    profiles = []
    with Cluster(barque, output) as cluster:
        cluster.start()
        for number, (name, workload, _) in enumerate(PHASES, 1):
            print(f"{output.name}: {name}", file=sys.stderr)
            workload(cluster)
            cluster.control("dump", name)
            profiles.append(callgrind.Profile())
            for master in range(1, MASTERS + 1):
                profiles[-1].add((output / f"master-{master}.{number}").read_text().splitlines())
    return profiles


def print_table(baseline, current):
    print("| Thousand instructions per | Baseline | Current | Ratio | Largest differences |\n|---|---|---|---|---|")
    for (name, _, operations), old, new in zip(PHASES, baseline, current):
        if operations:
            unit, differences = operations * 1000, new.by_crate()
            differences.subtract(old.by_crate())
            largest = sorted(differences.items(), key=lambda item: -abs(item[1]))[:CRATES]
            crates = ", ".join(f"{crate} {count / unit:+.1f}" for crate, count in largest)
            totals = f"{old.total() / unit:.0f} | {new.total() / unit:.0f} | {new.total() / old.total():.2f}"
            print(f"| {name} | {totals} | {crates} |")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for side in ["baseline", "current"]:
        parser.add_argument(side, type=lambda path: Path(path).resolve())
    parser.add_argument("--output", type=Path, default=Path("instruction-results"), help="new directory for the results")
    options = parser.parse_args()
    if options.output.exists():
        parser.error(f"{options.output} exists; remove it or choose another with --output")
    if doctest.testmod(callgrind).failed:
        return "the reader of callgrind's output failed its own tests"
    if not os.environ.get("BARQUE_BENCH_ISOLATED"):
        os.execvpe("unshare", ["unshare", "--net", sys.executable, "-B", *sys.argv], os.environ | {"BARQUE_BENCH_ISOLATED": "1"})
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        print_table(*(measure(getattr(options, side), options.output.resolve() / side) for side in ["baseline", "current"]))
    except Failure as failure:
        return f"FAILED: {failure}"
    return 0


sys.exit(main())
