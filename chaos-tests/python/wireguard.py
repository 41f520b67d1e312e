"""Tests encrypted task traffic between three hosts. `cargo xtask wireguard` runs it in a guest. Argument: the barque binary.

This network namespace is the master and the router between the hosts, where tcpdump captures. Its routes have a smaller MTU than
the hosts' links. Host 3 is behind one-to-one NAT.
"""

import contextlib
import ctypes
import ipaddress
import json
import os
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from pathlib import Path

BARQUE = sys.argv[1]
SECRET = b"the payload of a task"
MASTER = 'name = "m"\nzone = "a"\nraft_addr = "10.0.0.1:7020"\ncontrol_addr = "10.0.0.1:7010"\naws_addr = "10.0.0.1:7030"\n'
HOSTS = [1, 2, 3]
HOME = Path(os.environ["TMPDIR"], "wireguard")
HOME.mkdir()
os.chdir(HOME)
os.umask(0o077)
os.environ |= {"HOME": str(HOME), "BARQUE_ENDPOINT": "https://10.0.0.1:7010", "BARQUE_IDENTITY": f"{HOME}/admin.pem"}
processes = {}


def shell(script):
    script = f'barque() {{ "{BARQUE}" "$@"; }}\n{script}'
    return subprocess.run(["sh", "-ec", script], check=True, stdout=subprocess.PIPE, text=True).stdout


def on(host, command):
    return shell(f"ip netns exec host-{host} {command}")


def until(description, condition):
    deadline = time.monotonic() + 240
    while True:
        with contextlib.suppress(OSError, subprocess.CalledProcessError):
            if result := condition():
                print(f"guest: {description}")
                return result
        assert time.monotonic() < deadline, f"timed out: {description}"
        time.sleep(0.5)


def start(name, command):
    processes[name] = subprocess.Popen(["sh", "-c", f"exec {command} >>{name}.log 2>&1"])


def create_network():
    shell("ip address add 10.0.0.1/32 dev lo; sysctl -q net.ipv4.ip_forward=1")
    for host in HOSTS:
        network = "192.168.3" if host == 3 else f"10.0.{host}"
        shell(f"""ip netns add host-{host}
            ip link add link{host} up type veth peer name eth0 netns host-{host}
            ip address add {network}.1/32 dev link{host}
            ip route add {network}.0/24 dev link{host} mtu lock 1280
            ip netns exec host-{host} sh -ec 'ip link set lo up; ip link set eth0 up; ip address add {network}.2/24 dev eth0
                ip route add default via {network}.1; sysctl -q net.ipv4.conf.all.rp_filter=1'""")
    shell("""nft 'table ip nat {
        chain in { type nat hook prerouting priority dstnat; ip daddr 10.0.3.2 dnat to 192.168.3.2; }
        chain out { type nat hook postrouting priority srcnat; ip saddr 192.168.3.2 snat to 10.0.3.2; }; }'""")


def install():
    shell("barque authority create authority.pem; barque authority operator admin >admin.pem")
    settings = f'authority = "{HOME}/authority.pem"\ndata_dir = "{HOME}/master"\nlost_after_ms = 900000\n'
    Path("server.toml").write_text(f"{MASTER}{settings}[[masters]]\n{MASTER}")
    start("master", f"{BARQUE} server --config server.toml")

    token = shell("barque authority token").strip()
    for host in HOSTS:
        settings = {"name": f"host-{host}", "zone": f"zone-{host}", "masters": ["10.0.0.1:7010"], "join_token": token}
        settings |= {"data_dir": f"{HOME}/host-{host}", "runtime": "oci", "address": f"10.0.{host}.2"}
        Path(f"host-{host}.toml").write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items()))
        shell(f"mkdir -p /run/barque; touch mounts-{host}; mount --make-rprivate /; unshare --mount=mounts-{host} mount -t tmpfs tmpfs /run/barque")
        start_agent(host)

    until("the agents are connected", lambda: shell("barque instance ls 2>&1").count("ACTIVE") == len(HOSTS))
    shell(f"{sys.executable} {Path(__file__).parent}/shell_image.py shell.tar shell:1")
    until("the image is loaded", lambda: shell("barque image load shell.tar; echo loaded"))


def inside(host):
    return f"nsenter --net=/run/netns/host-{host} --mount={HOME}/mounts-{host} {BARQUE}"


def start_agent(host):
    start(f"host-{host}", f"{inside(host)} agent --config {HOME}/host-{host}.toml")


def open_socket(namespace, kind):
    with open("/proc/thread-self/ns/net") as own, open(namespace) as other:
        assert ctypes.CDLL(None).setns(other.fileno(), 0) == 0
        opened = socket.socket(type=kind)
        assert ctypes.CDLL(None).setns(own.fileno(), 0) == 0
    opened.settimeout(5)
    return opened


class Task:
    """A task on a host, with a UDP socket in its network namespace."""

    def __init__(self, host):
        command = f"sleep 10000{host}"
        container = {"name": "main", "image": "shell:1", "memory": 32, "command": [f"exec {command}"]}
        constraint = {"type": "memberOf", "expression": f"attribute:ecs.availability-zone == zone-{host}"}
        definition = {"family": "idle", "networkMode": "awsvpc", "containerDefinitions": [container]}
        Path("task.json").write_text(json.dumps(definition | {"placementConstraints": [constraint]}))
        shell("barque taskdef register task.json; barque run idle")

        self.namespace = f"/proc/{until(f'a task runs on host {host}', lambda: shell(f'pgrep -xf {command!r}')).strip()}/ns/net"
        self.interface = ipaddress.ip_interface(shell(f"nsenter --net={self.namespace} ip -4 -br address show eth0").split()[2])
        self.address = (str(self.interface.ip), 9000)
        self.socket = open_socket(self.namespace, socket.SOCK_DGRAM)
        self.socket.bind(self.address)

    def receives(self, payload):
        with contextlib.suppress(TimeoutError):
            while self.socket.recv(1 << 16) != payload:
                pass
            return True
        return False

    def reaches(self, other, size_bytes=64):
        payload = (os.urandom(4) + SECRET * size_bytes)[:size_bytes]
        self.socket.sendto(payload, other.address)
        return other.receives(payload)

    def connect(self, other):
        with open_socket(other.namespace, socket.SOCK_STREAM) as listener:
            listener.bind((other.address[0], 0))
            listener.listen()
            client = open_socket(self.namespace, socket.SOCK_STREAM)
            client.settimeout(120)
            client.connect(listener.getsockname())
            return client, listener.accept()[0]


def transfer(sender, receiver):
    payload = SECRET * 50_000
    threading.Thread(target=sender.sendall, args=[payload]).start()
    receiver.settimeout(120)
    assert receiver.makefile("rb").read(len(payload)) == payload


@contextlib.contextmanager
def capture(has_secret):
    """Asserts whether the router sees the tasks' payload. A last packet shows that the capture is complete."""
    command = "tcpdump -Z root -i any -B 32768 --immediate-mode -U -w capture.pcap not tcp port 7010".split()
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as tcpdump:
        try:
            next(line for line in tcpdump.stderr if "listening" in line)
            yield
            socket.socket(type=socket.SOCK_DGRAM).sendto(b"end of capture", ("10.0.0.1", 9))
            until("the capture is complete", lambda: b"end of capture" in Path("capture.pcap").read_bytes())
        finally:
            tcpdump.terminate()

    count = Path("capture.pcap").read_bytes().count(SECRET)
    vxlan, wireguard = (shell(f"tcpdump -Z root -nqr capture.pcap udp port {port} 2>/dev/null | wc -l").strip() for port in [4789, 7060])
    print(f"guest: captured {wireguard} WireGuard packets, {vxlan} VXLAN packets, and the payload {count} times")
    assert (count > 0, vxlan != "0") == (has_secret, has_secret)


def forge(sender, receiver):
    """Sends a datagram of host 1's task to host 2's from the router, and returns whether it arrives."""

    def packet(source, destination, port, payload):
        header = struct.pack("!BBHIBBH4s4s", 0x45, 0, 28 + len(payload), 0, 64, 17, 0, *map(socket.inet_aton, [source, destination]))
        checksum = -sum(struct.unpack("!10H", header)) % 0xFFFF
        return header[:10] + checksum.to_bytes(2) + header[12:] + struct.pack("!4H", port, port, 8 + len(payload), 0) + payload

    ethernet = b"".join(b"\x0a\x58" + task.interface.ip.packed for task in [receiver, sender]) + b"\x08\x00"
    frame = ethernet + packet(sender.address[0], receiver.address[0], 9000, b"forged")
    vxlan = b"\x08\0\0\0" + receiver.interface.network.network_address.packed + frame
    raw = socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_RAW)
    raw.sendto(packet("10.0.1.2", "10.0.2.2", 4789, vxlan), ("10.0.2.2", 0))
    return receiver.receives(b"forged")


def peer_count(host):
    return len(on(host, "wg show wg-barque peers 2>/dev/null").split())


def test_turning_encryption_on(first, second):
    with capture(has_secret=True):
        until("tasks reach each other in clear text", lambda: first.reaches(second))
    assert forge(first, second)
    connection = first.connect(second)

    assert "encrypted (WireGuard)" in shell("barque network encrypt; barque status || true")
    until("each host has two peers", lambda: all(peer_count(host) == 2 for host in HOSTS))
    until("tasks reach each other through WireGuard", lambda: first.reaches(second))

    with capture(has_secret=False):
        transfer(*connection)
    assert not forge(first, second)


def test_packets_of_every_size(tasks):
    with capture(has_secret=False):
        for sender, receiver in zip(tasks, tasks[1:] + tasks[:1]):
            until(f"{sender.address[0]} reaches {receiver.address[0]}", lambda: sender.reaches(receiver))
            for size_bytes in [*range(1, 1600), 3000, 9000, 65507]:
                assert sender.reaches(receiver, size_bytes), size_bytes
            transfer(*sender.connect(receiver))
    assert "mtu 1390" in shell(f"nsenter --net={tasks[2].namespace} ip route")


def test_no_fallback(first, second):
    faults = ["ip link delete wg-barque; nft flush ruleset", "ip rule delete priority 17790"]
    with capture(has_secret=False):
        for fault in faults:
            processes["host-1"].send_signal(signal.SIGSTOP)
            on(1, f"sh -ec '{fault}'")
            assert not first.reaches(second)
            processes["host-1"].send_signal(signal.SIGCONT)
            until(f"the agent has repaired `{fault}`", lambda: first.reaches(second) and "wg-barque" in on(1, "nft list ruleset"))

        on(2, "nft 'table ip closed { chain input { type filter hook input priority 0; udp dport 4789 reject; }; }'")
        assert not first.reaches(second)
        on(2, "nft delete table ip closed")


def test_failed_tunnel_raises_an_alarm(first, third):
    def has_alarm():
        return "host-3 lacks WireGuard" in shell("barque status 2>&1 || true")

    processes["host-3"].send_signal(signal.SIGSTOP)
    on(3, "ip link set wg-barque down")
    with open_socket("/run/netns/host-3", socket.SOCK_DGRAM) as occupant:
        occupant.bind(("0.0.0.0", 7060))
        processes["host-3"].send_signal(signal.SIGCONT)
        until("a host whose port is taken raises an alarm", has_alarm)

    until("the alarm has ended", lambda: not has_alarm())
    until("that host is reachable again", lambda: first.reaches(third))


def test_without_agents_and_masters(first, second):
    for name in ["master", "host-1"]:
        processes[name].kill()
        processes[name].wait()
    start_agent(1)

    with capture(has_secret=False):
        transfer(*first.connect(second))
        start("master", f"{BARQUE} server --config server.toml")
        until("the agents are connected again", lambda: "3 (3 connected)" in shell("barque status 2>&1 || true"))
        transfer(*second.connect(first))
    until("doctor's probes are answered", lambda: "2 of 2 other hosts replied" in shell(f"{inside(1)} doctor --config {HOME}/host-1.toml || true"))


def test_deregistered_host_loses_access(first, second):
    processes["host-2"].kill()
    shell("barque instance deregister host-2 --force")

    until("host 1 has forgotten host 2", lambda: peer_count(1) == 1)
    assert peer_count(2) == 2 and not second.reaches(first) and not first.reaches(second)


try:
    create_network()
    install()
    first, second = Task(1), Task(2)
    test_turning_encryption_on(first, second)
    third = Task(3)
    test_packets_of_every_size([first, second, third])
    test_no_fallback(first, second)
    test_failed_tunnel_raises_an_alarm(first, third)
    test_without_agents_and_masters(first, second)
    test_deregistered_host_loses_access(first, second)

    shell("barque network encrypt --off")
    until("the tunnels are gone", lambda: not any("wg-barque" in on(host, "ip link") for host in [1, 3]))
    with capture(has_secret=True):
        until("tasks reach each other in clear text again", lambda: first.reaches(third))
except BaseException:
    print(shell("tail -n 12 *.log"))
    raise
finally:
    for process in processes.values():
        process.kill()
