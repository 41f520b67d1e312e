#!/usr/bin/env python3
"""Compares the published ports of the `oci` runtime with Docker's. Run it as root.

It needs Docker Engine, iproute2, nginx, wrk, iperf3 and curl, and builds its image from the host's binaries. The client
is in a network namespace that the script creates. The runtimes alternate in short rounds, and the result is the median
of the rounds' ratios, so that other load on the host affects both alike. The ratio of work per CPU second of the client
and the server, which includes the kernel's packet processing, depends much less on that load.
"""

import argparse
import contextlib
import json
import os
import re
import resource
import shutil
import statistics
import sys
from pathlib import Path

from launcher import Launcher, run, until

NAME = f"bqports{os.getpid()}"
HOST, CLIENT = "198.18.191.1", "198.18.191.9"
HOST_IPV6, CLIENT_IPV6 = "fd00:18:191::1", "fd00:18:191::9"
IN_CLIENT = ["ip", "netns", "exec", NAME]
# The host ports of nginx and iperf3.
PORTS = {"oci": (18180, 18181), "docker": (18190, 18191)}
TARGET_RATIO = 0.95
ROOT_CPU_CGROUP = Path("/sys/fs/cgroup/cpu/tasks")
NGINX_CONF = """user root; daemon off; pid /tmp/nginx.pid; error_log stderr; events { worker_connections 1024; }
http {
    access_log off; keepalive_requests 1000000;
    server { listen 80; return 200 $remote_addr; }
}"""


def retry(*command):
    return until("the command succeeds", lambda: run(*command), interval_s=0.2, timeout_s=120)


def build_image(directory, launcher):
    root = directory / "root"
    for name in ["bin", "etc", "tmp", "var/lib/nginx", "var/log/nginx"]:
        (root / name).mkdir(parents=True)
    for program in ["sh", "nginx", "iperf3", "curl"]:
        path = shutil.which(program) or sys.exit(f"{program} is not installed")
        shutil.copy(path, root / "bin")
        for library in re.findall(r"(/\S+) \(", run("ldd", path)):
            (root / library[1:]).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(library, root / library[1:])
    (root / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\n")
    (root / "etc/group").write_text("root:x:0:\n")
    (root / NAME).touch()
    (root / "etc/nginx.conf").write_text(NGINX_CONF)
    run("tar", "-C", root, "-cf", directory / "root.tar", ".")
    command = json.dumps(["/bin/sh", "-c", "iperf3 -s >/dev/null & exec nginx -c /etc/nginx.conf"])
    run("docker", "import", "--change", f"CMD {command}", directory / "root.tar", f"{NAME}:1")
    launcher.callback(run, "docker", "rmi", f"{NAME}:1")
    run("docker", "save", "-o", directory / "image.tar", f"{NAME}:1")


def create_client(launcher):
    run("ip", "netns", "add", NAME)
    launcher.callback(run, "ip", "netns", "delete", NAME)
    run("ip", "link", "add", NAME, "up", "type", "veth", "peer", "name", "wire", "netns", NAME)
    for prefix, link, ipv4, ipv6 in [([], NAME, HOST, HOST_IPV6), (IN_CLIENT, "wire", CLIENT, CLIENT_IPV6)]:
        run(*prefix, "ip", "address", "add", f"{ipv4}/24", "dev", link)
        run(*prefix, "ip", "address", "add", f"{ipv6}/64", "dev", link, "nodad")
        run(*prefix, "ip", "link", "set", link, "up")


def start_servers(options, directory, launcher):
    """Starts both containers, and returns the command prefix that runs a program in each."""

    def publish(runtime, address=""):
        nginx, iperf3 = PORTS[runtime]
        return ["-p", f"{address}{nginx}:80", "-p", f"{address}{iperf3}:5201"]

    both_families = publish("docker", "0.0.0.0:") + publish("docker", "[::]:")
    # These are the limits of a task that reserves no CPU.
    limits = ["--memory", "128m", "--cpu-shares", "2"]
    run("docker", "run", "-d", "--name", NAME, *limits, *both_families, f"{NAME}:1")
    launcher.callback(run, "docker", "rm", "-f", NAME)
    barque = options.barque
    launcher.dev(barque, masters=1, agents=1, runtime="oci", ports_from=options.ports_from)
    os.environ["BARQUE_ENDPOINT"] = f"http://127.0.0.1:{options.ports_from}"
    retry(barque, "image", "load", directory / "image.tar")
    started = run(barque, "run", "--image", f"{NAME}:1", *publish("oci"), "--wait", "-o", "json")
    task = re.search(r"\b[0-9a-f]{32}\b", started).group()
    return {"oci": [barque, "exec", task, "--"], "docker": ["docker", "exec", NAME]}


def compare_client_addresses(in_container):
    """Prints the client address that nginx sees on each path, and returns whether the runtimes agree."""
    # The host connects to the container through the bridge's address.
    fetch = lambda prefix, host, runtime: retry(*prefix, "curl", "-sSg", "-m", 5, "--noproxy", "*",
                                                f"http://{host}:{PORTS[runtime][0]}").strip()
    gateways = {runtime: fetch([], "127.0.0.1", runtime) for runtime in PORTS}
    paths = [
        ("another host", lambda _: IN_CLIENT, HOST),
        ("another host, IPv6", lambda _: IN_CLIENT, f"[{HOST_IPV6}]"),
        ("the host's address", lambda _: [], HOST),
        ("the container itself", in_container.get, HOST),
    ]
    agree = True
    print(f"{'client':<24}{'oci':>16}{'docker':>16}")
    print(f"{'127.0.0.1 (the bridge)':<24}{gateways['oci']:>16}{gateways['docker']:>16}")
    for name, prefix, host in paths:
        seen = [fetch(prefix(runtime), host, runtime).replace(gateways[runtime], "the bridge") for runtime in PORTS]
        print(f"{name:<24}{seen[0]:>16}{seen[1]:>16}")
        agree &= seen[0] == seen[1]
    return agree


def throughput(prefix, host, *flags):
    def measure(runtime):
        report = retry(*prefix, "iperf3", "-c", host, "-p", PORTS[runtime][1], "-t", 1, "-J", *flags)
        received = json.loads(report)["end"]["sum_received"]
        return received["bits_per_second"] / 1e6, received["bytes"]

    return measure


def request_rate(prefix, host, *flags):
    def measure(runtime):
        report = run(*prefix, "wrk", "-t1", "-c32", "-d1s", *flags, f"http://{host}:{PORTS[runtime][0]}")
        return float(re.search(r"Requests/sec:\s+(\S+)", report)[1]), int(re.search(r"(\d+) requests in", report)[1])

    return measure


def server_processes():
    """Returns the /proc directories of both containers' processes and of Docker's proxies for them."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            words = (process / "cmdline").read_text(errors="replace").split("\0")
            is_proxy = words[0].endswith("docker-proxy") and any(str(port) in words for port in PORTS["docker"])
            if is_proxy or (process / "root" / NAME).exists():
                found.append(process)
    return found


def cpu_seconds(servers):
    """Returns the CPU time of the servers and of all clients that have exited."""
    clients = resource.getrusage(resource.RUSAGE_CHILDREN)
    threads = [thread for server in servers for thread in server.glob("task/*/schedstat")]
    return clients.ru_utime + clients.ru_stime + sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9


def ratios(results):
    low, median, high = statistics.quantiles([a / b for a, b in zip(results["oci"], results["docker"])])
    return f"{median:.2f} ({low:.2f} to {high:.2f})"


def compare_speed(rounds):
    measures = [
        ("another host, download, Mbit/s", throughput(IN_CLIENT, HOST, "-R")),
        ("another host, keep-alive, requests/s", request_rate(IN_CLIENT, HOST)),
        ("another host, new connections, requests/s", request_rate(IN_CLIENT, HOST, "-H", "Connection: close")),
        ("127.0.0.1, download, Mbit/s", throughput([], "127.0.0.1", "-R")),
        ("127.0.0.1, keep-alive, requests/s", request_rate([], "127.0.0.1")),
    ]
    servers = server_processes()
    # Where the scheduler places a client and a server changes the result more than the runtime does.
    cpu = {max(os.sched_getaffinity(0))}
    for thread in [0, *(int(task.name) for server in servers for task in server.glob("task/*"))]:
        os.sched_setaffinity(thread, cpu)
        # With cgroup v1, one CPU cgroup for all keeps the weights of other containers out of the result.
        if ROOT_CPU_CGROUP.exists():
            ROOT_CPU_CGROUP.write_text(str(thread))
    print(f"\nMedians of {rounds} rounds on one CPU, with quartiles. The target ratio is {TARGET_RATIO}.")
    print(f"{'':<44}{'oci':>8}{'docker':>8}  {'ratio':<21}ratio per CPU second")
    for name, measure in measures:
        rates, efficiencies = ({runtime: [] for runtime in PORTS} for _ in range(2))
        for number in range(rounds):
            for runtime in sorted(PORTS, reverse=number % 2 == 1):
                before = cpu_seconds(servers)
                rate, work = measure(runtime)
                rates[runtime].append(rate)
                efficiencies[runtime].append(work / (cpu_seconds(servers) - before))
        oci, docker = (statistics.median(rates[runtime]) for runtime in PORTS)
        print(f"{name:<44}{oci:>8.0f}{docker:>8.0f}  {ratios(rates)}  {ratios(efficiencies)}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("barque", help="built by xtask, unless you pass --barque PATH")
    parser.add_argument("--rounds", type=int, default=12, help="rounds per measure, at least 2")
    parser.add_argument("--ports-from", type=int, default=18110, help="first port of `barque dev`")
    options = parser.parse_args()
    with Launcher() as launcher:
        build_image(launcher.scratch, launcher)
        create_client(launcher)
        agree = compare_client_addresses(start_servers(options, launcher.scratch, launcher))
        compare_speed(options.rounds)
    if not agree:
        sys.exit("the runtimes show different client addresses")


if __name__ == "__main__":
    main()
