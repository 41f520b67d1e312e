#!/usr/bin/env python3
"""Compares `barque proxy` with HAProxy and nginx, each with one worker and the same backends.

It needs haproxy, nginx, wrk, openssl and taskset, and uses only loopback. The proxy under test has one CPU, and the
client and the backends share the others. The proxies alternate in short rounds, and each figure is the median of the
rounds. With fewer than four CPUs the client and the backends limit the rate, so compare the CPU time per request too.
"""

import argparse
import contextlib
import os
import re
import resource
import socket
import statistics
import struct
import subprocess
import sys
from pathlib import Path

from launcher import Launcher

BACKENDS = 4
MANY_TARGETS = 1000
CPUS = sorted(os.sched_getaffinity(0))
PROXY_CPUS, OTHER_CPUS = CPUS[:1], CPUS[1:] or CPUS
NGINX_CONF = """daemon off; {workers} pid {directory}/{name}.pid; error_log stderr;
events {{ worker_connections 8192; }}
http {{
    access_log off; keepalive_requests 1000000000;
    client_body_temp_path {directory}; proxy_temp_path {directory}; fastcgi_temp_path {directory};
    uwsgi_temp_path {directory}; scgi_temp_path {directory};
    {body}
}}"""
NGINX_PROXY = """upstream web {{ {servers} keepalive 256; keepalive_requests 1000000000; }}
    server {{
        listen 127.0.0.1:{http}; listen 127.0.0.1:{https} ssl;
        ssl_certificate {directory}/both.pem; ssl_certificate_key {directory}/both.pem; ssl_protocols TLSv1.3;
        location / {{
            proxy_pass http://web; proxy_http_version 1.1; proxy_set_header Connection "";
            proxy_set_header Host $http_host; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
            proxy_set_header X-Forwarded-Proto $scheme; proxy_set_header X-Forwarded-Port $server_port;
        }}
    }}"""
HAPROXY_CONF = """global
    nbthread 1
    maxconn 2000
defaults
    mode http
    timeout connect 10s
    timeout client 60s
    timeout server 60s
listen web
    bind 127.0.0.1:{http}
    bind 127.0.0.1:{https} ssl crt {directory}/both.pem
    option forwardfor
    http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]
    http-request set-header X-Forwarded-Port %[dst_port]
    balance roundrobin
    http-reuse always
{servers}
"""


def varint(value):
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)


def field(number, *parts):
    """Encodes a protobuf field: an integer, or the concatenation of strings and encoded fields."""
    if isinstance(parts[0], int):
        return varint(number << 3) + varint(parts[0])
    body = b"".join(part.encode() if isinstance(part, str) else part for part in parts)
    return varint(number << 3 | 2) + varint(len(body)) + body


def entry(number, key, *value):
    return field(number, field(1, key), field(2, *value))


def barque_request(directory, ports, targets):
    """Encodes a `LocalRequest` of crates/base/proxy-api/proto/proxy.proto with one Application Load Balancer."""
    http, https, application = 1, 2, 1
    rule = field(7, field(3, field(1, field(1, "web"), field(2, 1))))
    tls = field(6, field(1, "certificate"))
    listeners = [
        field(7, field(1, str(port)), field(2, protocol), field(3, port), field(5, "127.0.0.0/8"), extra, rule)
        for protocol, port, extra in [(http, ports["http"], b""), (https, ports["https"], tls)]
    ]
    node = entry(2, "bench", field(1, application), field(4, "127.0.0.1"), *listeners)
    members = [entry(2, f"{ip}:{port}", field(1, ip), field(2, port), field(4, 1)) for ip, port in targets]
    group = entry(3, "web", field(1, field(1, "web"), field(2, http)), *members)
    chain, key = ((directory / name).read_text() for name in ["cert.pem", "key.pem"])
    certificate = entry(4, "certificate", field(1, chain), field(2, key))
    snapshot = field(1, field(1, 1), field(2, field(1, 1), node, group, certificate))
    return field(1, snapshot)


def pinned(cpus, *command):
    return ["taskset", "-c", ",".join(map(str, cpus)), *map(str, command)]


def spawn(launcher, cpus, *command, **options):
    return launcher.spawn(*pinned(cpus, *command), stderr=None, **options)


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


def start_nginx(launcher, directory, name, cpus, body):
    workers = "master_process off;" if len(cpus) == 1 else f"worker_processes {min(len(cpus), 2)};"
    path = directory / f"{name}.conf"
    path.write_text(NGINX_CONF.format(workers=workers, directory=directory, name=name, body=body))
    return spawn(launcher, cpus, "nginx", "-e", "stderr", "-c", path)


def start_proxy(launcher, directory, name, binary, targets):
    """Returns the process and its ports by scheme."""
    ports = dict(zip(["http", "https"], free_ports(2)))
    if name == "nginx":
        servers = " ".join(f"server {ip}:{port};" for ip, port in targets)
        body = NGINX_PROXY.format(servers=servers, directory=directory, **ports)
        process = start_nginx(launcher, directory, name, PROXY_CPUS, body)
    elif name == "HAProxy":
        servers = "\n".join(f"    server s{index} {ip}:{port}" for index, (ip, port) in enumerate(targets))
        (directory / "haproxy.cfg").write_text(HAPROXY_CONF.format(servers=servers, directory=directory, **ports))
        process = spawn(launcher, PROXY_CPUS, "haproxy", "-db", "-f", directory / "haproxy.cfg")
    else:
        path = str(directory / f"{ports['http']}.sock")
        with socket.create_server(path, family=socket.AF_UNIX) as listener:
            process = spawn(launcher, PROXY_CPUS, binary, "proxy", "--socket", path, "--threads", 1, stdin=listener)
        control = launcher.enter_context(socket.socket(socket.AF_UNIX))
        control.connect(path)
        request = barque_request(directory, ports, targets)
        control.sendall(struct.pack(">I", len(request)) + request)
    launcher.until_listening(ports["https"])
    return process, ports


def cpu_seconds(process):
    fields = Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def memory_mib(process, name):
    return int(re.search(rf"{name}:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1]) / 1024


def measure(process, scheme, port, seconds, connections):
    """Returns requests per second, the 99th percentile in milliseconds, and CPU microseconds per request."""
    before = cpu_seconds(process)
    command = ["wrk", "-t1", f"-c{connections}", f"-d{seconds}s", "--timeout", "10s", "--latency"]
    output = subprocess.check_output(pinned(OTHER_CPUS, *command, f"{scheme}://127.0.0.1:{port}/"), text=True)
    requests = int(re.search(r"(\d+) requests in", output)[1])
    if requests == 0 or "Socket errors" in output or "Non-2xx" in output:
        sys.exit(f"requests failed:\n{output}")
    latency, unit = re.search(r"99%\s+([\d.]+)(\w+)", output).groups()
    rate = float(re.search(r"Requests/sec:\s+([\d.]+)", output)[1])
    cpu_us = (cpu_seconds(process) - before) * 1e6 / requests
    return rate, float(latency) * {"us": 0.001, "ms": 1, "s": 1000}[unit], cpu_us


def compare(proxies, options):
    """Prints the table, and returns the checks as pairs of a description and a result."""
    checks = []
    print("| Scheme | Proxy | Requests/s | p99, ms | CPU per request, µs |\n|---|---|---|---|---|")
    for scheme in ["http", "https"]:
        rounds = {name: [] for name in proxies}
        for _ in range(options.rounds):
            for name, (process, ports) in proxies.items():
                rounds[name].append(measure(process, scheme, ports[scheme], options.seconds, options.connections))
        results = {name: [statistics.median(column) for column in zip(*rows)] for name, rows in rounds.items()}
        for name, (rate, p99_ms, cpu_us) in results.items():
            print(f"| {scheme.upper()} | {name} | {rate:,.0f} | {p99_ms:.2f} | {cpu_us:.1f} |", flush=True)
        for other, minimum in [("nginx", 1), ("HAProxy", 0.9)]:
            ratio = results["Barque"][0] / results[other][0]
            checks.append((f"{scheme}: {ratio:.2f} times the rate of {other} (at least {minimum})", ratio >= minimum))
        ratio = results["Barque"][1] / results["HAProxy"][1]
        checks.append((f"{scheme}: {ratio:.2f} times the p99 of HAProxy (at most 1.2)", ratio <= 1.2))
    return checks


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="built by xtask, unless you pass --barque PATH")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=3)
    parser.add_argument("--connections", type=int, default=64)
    options = parser.parse_args()
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    with Launcher() as launcher:
        directory = launcher.scratch
        issue = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost"
        files = "-addext subjectAltName=DNS:localhost -keyout key.pem -out cert.pem"
        subprocess.run(f"{issue} {files}".split(), cwd=directory, check=True, capture_output=True)
        (directory / "both.pem").write_text((directory / "cert.pem").read_text() + (directory / "key.pem").read_text())
        [port] = free_ports(1)
        targets = [(f"127.0.{1 + index // 250}.{1 + index % 250}", port) for index in range(MANY_TARGETS)]

        def start_backends(stack, count):
            listen = " ".join(f"listen {ip}:{port};" for ip, _ in [("127.0.0.1", port), *targets[:count]])
            start_nginx(stack, directory, "backend", OTHER_CPUS, f"server {{ {listen} return 200 {'x' * 100}; }}")
            stack.until_listening(port)

        with Launcher() as stack:
            start_backends(stack, BACKENDS)
            names = ["Barque", "HAProxy", "nginx"]
            proxies = {name: start_proxy(stack, directory, name, options.binary, targets[:BACKENDS]) for name in names}
            checks = compare(proxies, options)
        start_backends(launcher, MANY_TARGETS)
        process, ports = start_proxy(launcher, directory, "Barque", options.binary, targets)
        measure(process, "https", ports["https"], options.seconds, options.connections)
        peak, heap = memory_mib(process, "VmHWM"), memory_mib(process, "RssAnon")
        text = f"{peak:.1f} MiB peak RSS, {heap:.1f} anonymous, under load on {MANY_TARGETS:,} targets (under 30)"
        checks.append((text, peak < 30))
    print()
    for text, is_met in checks:
        print(f"{'met   ' if is_met else 'MISSED'} {text}")
    return 0 if all(is_met for _, is_met in checks) else 1


if __name__ == "__main__":
    sys.exit(main())
