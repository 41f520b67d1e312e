"""Measures the resources of the installation. The PID namespace makes `/proc` list only its processes."""

import contextlib
import math
import os
import re
from pathlib import Path

from installation import AGENTS, MASTERS, SURVIVOR
from launcher import run

MIB = 1 << 20


def field(text, name):
    return int(re.search(rf"^{name}:\s+(\d+)", text, re.M)[1])


def process_usage(pid):
    memory, status = (Path(f"/proc/{pid}/{name}").read_text() for name in ["smaps_rollup", "status"])
    return {
        "anonymous MiB": field(memory, "Anonymous") / 1024,
        "PSS MiB": field(memory, "Pss") / 1024,
        "descriptors": len(os.listdir(f"/proc/{pid}/fd")),
        "threads": field(status, "Threads"),
    }


def disk_usage(path, skipped=()):
    """Returns the allocated bytes and the number of files and directories below `path`, without mounts."""
    size_bytes, files = 0, 0
    with contextlib.suppress(FileNotFoundError, NotADirectoryError), os.scandir(path) as entries:
        device = os.stat(path).st_dev
        for entry in entries:
            with contextlib.suppress(FileNotFoundError):
                stat = entry.stat(follow_symlinks=False)
                if stat.st_dev == device and entry.name not in skipped:
                    below = disk_usage(entry.path) if entry.is_dir(follow_symlinks=False) else (0, 0)
                    size_bytes, files = size_bytes + stat.st_blocks * 512 + below[0], files + 1 + below[1]
    return size_bytes, files


def cgroups(tasks):
    """Returns the cgroups of `tasks`. Other installations on the host share their parent."""
    parents = [*Path("/sys/fs/cgroup").glob("barque"), *Path("/sys/fs/cgroup").glob("*/barque")]
    return [parent / name for parent in parents for name in os.listdir(parent) if name in tasks]


def task_ids(directory):
    return {task.name for agent in AGENTS for task in (directory / agent).glob("*/tasks/*")}


def command_lines():
    lines = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            lines[int(pid)] = Path(f"/proc/{pid}/cmdline").read_text(errors="replace").split("\0")
    return lines


def stat_fields(pid):
    """Returns the fields of `/proc/PID/stat` that follow the name, or nothing if the process has exited."""
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return []


def start_time(pid):
    return min(map(int, stat_fields(pid)[19:20]), default=math.inf), pid


def cpu_seconds():
    """Returns the CPU time of the whole test, including processes that have been reaped."""
    return sum(int(ticks) for pid in command_lines() for ticks in stat_fields(pid)[11:15]) / os.sysconf("SC_CLK_TCK")


def sample(installation, tasks):
    """Returns a value for each pair of a subject and a resource. `tasks` has the IDs of all tasks so far."""
    values, lines = {}, command_lines()
    pids = {name: process.pid for name, process in dict(installation.processes).items()}
    for number, agent in enumerate(AGENTS, 1):
        own = [pid for pid, line in lines.items() if f"{installation.directory / agent}/" in " ".join(line)]
        # Shims have the command line of the zygote that forked them, so the oldest process is the zygote.
        for name, command in {"proxy": "proxy", "zygote": "oci-shim"}.items():
            if matches := [pid for pid in own if lines[pid][1] == command]:
                pids[f"{name}-{number}"] = min(matches, key=start_time)
    for name, pid in pids.items():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            values |= {(name, resource): value for resource, value in (process_usage(pid) | {"PID": pid}).items()}
    for name in MASTERS + AGENTS:
        size_bytes, files = disk_usage(installation.directory / name, skipped=["raft"])
        values |= {(name, "disk MiB"): size_bytes / MIB, (name, "files"): files}
    for name in MASTERS:
        values[name, "Raft MiB"] = disk_usage(installation.directory / name / "raft")[0] / MIB
    with contextlib.suppress(OSError):
        metrics = installation.metrics(SURVIVOR)
        values[SURVIVOR, "metric series"] = len(metrics)
        values[SURVIVOR, "applied index"] = metrics["barque_raft_applied_index"]
        values[SURVIVOR, "logs MiB"] = metrics.get('barque_chunks_stored_bytes{family="logs"}', 0) / MIB
        values[SURVIVOR, "snapshot index"] = metrics.get("barque_raft_snapshot_index", 0)
    return values | {
        ("host", "processes"): len(lines),
        ("host", "mounts"): len(Path("/proc/self/mountinfo").read_text().splitlines()),
        ("host", "cgroups"): len({path.name for path in cgroups(tasks)}),
        ("host", "interfaces"): len(Path("/proc/net/dev").read_text().splitlines()) - 2,
        ("host", "firewall lines"): len(run("nft", "list", "ruleset").splitlines()),
        ("host", "files"): disk_usage("/run")[1],
    }
