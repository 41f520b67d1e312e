"""Counts what three masters do for one tag write: calls of selected functions, system calls and context switches.

    cargo xtask bench write-cost [--writes 500] [--ports-from 17200]

One client writes through gRPC and through the signed AWS API, on the leader and on a follower. The counts are sums
over all masters, and include their idle activity during the run. The script requires `perf`, binutils, boto3, grpcio and a
binary with symbols. A function that the compiler has inlined everywhere is left out, so use the release profile.
"""

import argparse
import contextlib
import os
import re
import signal
import subprocess
import urllib.request

import boto3
import grpc

from launcher import Launcher

CLUSTER = "arn:aws:ecs:us-east-1:000000000000:cluster/default"
GROUP = f"barque_{os.getpid()}"
# The demangled names of the functions whose calls make up each row.
FUNCTIONS = {
    "allocations": r"_rjem_(malloc|mallocx|calloc|realloc|rallocx)",
    "entry encodings": r"barque_codec::entry::encode_entry",
    "entry decodings": r"barque_codec::entry::decode_entry",
    "log record encodings": r"barque_storage::log::record::encode",
    "audit digests": r".*AuditHead>?::after",
    "history reads by loops": r".*Replica>?::changes_after",
}
TRACEPOINTS = {
    "context switches": "context-switches",
    "system calls": "raw_syscalls:sys_enter",
    **{f"  {name}": f"syscalls:sys_enter_{name}" for name in ["fdatasync", "futex", "epoll_wait", "write", "writev"]},
}


def field(number, payload):
    """Encodes a length-delimited protobuf field of less than 16 KiB."""
    size = len(payload)
    return bytes([number << 3 | 2, *([size] if size < 128 else [size & 127 | 128, size >> 7])]) + payload


def grpc_writer(_installation, master):
    channel = grpc.insecure_channel(master["grpc"].removeprefix("http://"))
    call = channel.unary_unary("/barque.control.v1.TagService/ChangeTags")
    return lambda value: call(field(1, CLUSTER.encode()) + field(2, field(1, b"value") + field(2, value.encode())))


def aws_writer(installation, master):
    keys = installation["access_key_id"], installation["secret_access_key"]
    client = boto3.Session(*keys, region_name=installation["region"]).client("ecs", endpoint_url=master["aws"])
    return lambda value: client.tag_resource(resourceArn=CLUSTER, tags=[{"key": "value", "value": value}])


def is_leader(master):
    with urllib.request.urlopen(f"{master['aws']}/metrics") as response:
        return b"\nbarque_raft_is_leader 1" in response.read()


@contextlib.contextmanager
def probes(program):
    """Yields the uprobes of each row of FUNCTIONS."""
    symbols = [line.split(" ", 2) for line in subprocess.check_output(["nm", "-C", program], text=True).splitlines()]
    # A uprobe is placed at a file offset, whereas a symbol has a virtual address.
    sections = subprocess.check_output(["objdump", "-h", "-j", ".text", program], text=True)
    text_address, _, text_offset = (int(word, 16) for word in sections.partition(" .text ")[2].split()[1:4])
    events = {}
    try:
        for row, pattern in FUNCTIONS.items():
            for address in {address for address, kind, name in symbols if kind in "tT" and re.fullmatch(pattern, name)}:
                event, offset = f"{GROUP}:at_{address}", int(address, 16) - text_address + text_offset
                subprocess.run(["perf", "probe", "-q", "-x", program, "-a", f"{event}={offset:#x}"], check=True)
                events.setdefault(row, []).append(event)
        yield events
    finally:
        subprocess.run(["perf", "probe", "-q", "-d", f"{GROUP}:*"], check=False)


def count(events, pids, write, writes):
    """Returns the number of events per write, for each row of `events`."""
    with Launcher() as launcher:
        control = launcher.scratch / "control"
        acknowledgement = launcher.scratch / "acknowledgement"
        os.mkfifo(control)
        os.mkfifo(acknowledgement)
        names = ",".join(name for row in events.values() for name in row)
        command = ["perf", "stat", "-x,", "-D", "-1", f"--control=fifo:{control},{acknowledgement}", "-e", names, "-p", pids]
        perf = launcher.spawn(*command, stderr=subprocess.PIPE, text=True)
        control.write_text("enable\n")
        with open(acknowledgement) as file:
            file.readline()
        for number in range(writes):
            write(f"{number:0256}")
        perf.send_signal(signal.SIGINT)
        lines = [line.split(",") for line in perf.communicate()[1].splitlines()]
    counts = {line[2]: int(line[0]) for line in lines if line[0].isdigit()}
    return {row: sum(counts[name] for name in names) / writes for row, names in events.items()}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("barque", help="built by xtask, unless you pass --barque PATH")
    parser.add_argument("--writes", type=int, default=500)
    parser.add_argument("--ports-from", default="17200")
    options = parser.parse_args()
    columns = {}
    with probes(options.barque) as functions, Launcher() as launcher:
        installation = launcher.dev(options.barque, ports_from=options.ports_from)
        follower, *_, leader = sorted(installation["masters"], key=is_leader)
        assert is_leader(leader), "the masters have no leader"
        pids = ",".join(str(master["pid"]) for master in installation["masters"])
        for api, writer in [("gRPC", grpc_writer), ("AWS", aws_writer)]:
            for role, master in [("leader", leader), ("follower", follower)]:
                write = writer(installation, master)
                write("first")
                # Uprobes slow the masters down, so the other events are counted in a run without them.
                kernel = count({row: [name] for row, name in TRACEPOINTS.items()}, pids, write, options.writes)
                columns[f"{api}, {role}"] = count(functions, pids, write, options.writes) | kernel
    print("| Per write |", " | ".join(columns), "|\n" + "|---" * (len(columns) + 1) + "|")
    for row in next(iter(columns.values())):
        print(f"| {row} |", " | ".join(f"{column[row]:.1f}" for column in columns.values()), "|")


if __name__ == "__main__":
    main()
