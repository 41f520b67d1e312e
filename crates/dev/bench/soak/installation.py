"""Three masters and two agents with TLS, and with retention limits that a short run reaches."""

import json
import os
import re
import secrets
import shutil
import ssl
import sys
import tarfile
import urllib.request

import boto3
import botocore.config

from launcher import run, spawn, toml, until

MASTERS, AGENTS = ["master-1", "master-2", "master-3"], ["agent-1", "agent-2"]
# This master is never killed, because a restart would hide its leaks.
SURVIVOR = MASTERS[0]
REGION, IMAGE = "us-east-1", "soak:1"
# Retention is limited by count and not by age, so that the retained amount does not depend on the speed of the host.
MASTER_SETTINGS = {
    "healthy_after_s": 0,
    "lost_after_ms": 30_000,
    "stopped_tasks_max": 50,
    "archive_tasks_max": 200,
    "archive_events_max": 2000,
    "archive_calls_max": 200,
    "logs.budget_mib": 1,
    "metrics.budget_mib": 1,
}
AGENT_SETTINGS = {"runtime": "oci", "pull_behavior": "prefer-cached", "stopped_tasks_max": 8}
# Each request becomes one log event.
NGINX_CONF = """user root; daemon off; master_process off; pid /tmp/nginx.pid; error_log stderr; events {}
http {
    log_format query $args;
    server {
        listen 80;
        location / { access_log off; return 200; }
        location /logged { access_log /dev/stdout query; return 200; }
    }
}"""


def addresses(master):
    number = MASTERS.index(master)
    ports = {"control_addr": 7010, "raft_addr": 7020, "aws_addr": 7030}
    listeners = {key: f"127.0.0.1:{port + number}" for key, port in ports.items()}
    return {"name": master, "zone": REGION + "abc"[number]} | listeners


def ingress_address(agent):
    return f"127.0.0.{AGENTS.index(agent) + 1}"


def build_image(directory):
    """Returns an archive in the format of `docker save`, with the host's nginx."""
    root = directory / "root"
    for name in ["bin", "etc", "tmp", "var/lib/nginx", "var/log/nginx"]:
        (root / name).mkdir(parents=True)
    nginx = shutil.which("nginx") or sys.exit("nginx is not installed")
    shutil.copy(nginx, root / "bin")
    for library in re.findall(r"(/\S+) \(", run("ldd", nginx)):
        (root / library[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(library, root / library[1:])
    for name, text in {"passwd": "root:x:0:0::/:/\n", "group": "root:x:0:\n", "nginx.conf": NGINX_CONF}.items():
        (root / "etc" / name).write_text(text)
    run("tar", "-C", root, "-cf", directory / "layer.tar", ".")
    config = {
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine],
        "os": "linux",
        "config": {"Cmd": ["/bin/nginx", "-c", "/etc/nginx.conf"]},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + run("sha256sum", directory / "layer.tar").split()[0]]},
    }
    (directory / "config.json").write_text(json.dumps(config))
    manifest = [{"Config": "config.json", "RepoTags": [IMAGE], "Layers": ["layer.tar"]}]
    (directory / "manifest.json").write_text(json.dumps(manifest))
    with tarfile.open(directory / "image.tar", "w") as archive:
        for name in ["manifest.json", "config.json", "layer.tar"]:
            archive.add(directory / name, name)
    return directory / "image.tar"


class Installation:
    """The processes end with the PID namespace of the test."""

    def __init__(self, binary, directory, output):
        self.binary, self.directory, self.output, self.processes = binary, directory, output, {}
        self.keys = {"access_key_id": "AKIASOAKSOAKSOAKSOAK", "secret_access_key": secrets.token_hex(20)}
        authority, identity, self.ca = directory / "authority.pem", directory / "operator.pem", directory / "ca.pem"
        self.cli("authority", "create", authority)
        self.ca.write_text(re.search(r"-----BEGIN CERTIFICATE.*?END CERTIFICATE-----\n", authority.read_text(), re.S)[0])
        self.tls = ssl.create_default_context(cafile=self.ca)
        identity.write_text(self.cli("authority", "operator", "soak", "--root", "--authority", authority))
        control = [addresses(master)["control_addr"] for master in MASTERS]
        os.environ |= {"BARQUE_IDENTITY": str(identity), "BARQUE_ENDPOINT": ",".join(f"https://{it}" for it in control)}
        members = "".join("[[masters]]\n" + toml(addresses(master)) for master in MASTERS)
        for master in MASTERS:
            self.configure(master, addresses(master) | self.keys | MASTER_SETTINGS | {"authority": str(authority)}, members)
        token = self.cli("authority", "token", "--authority", authority).strip()
        for agent, zone in zip(AGENTS, "ab"):
            host = ingress_address(agent)
            listeners = {"ingress_address": host, "introspection_addr": f"{host}:51678", "monitoring_addr": f"{host}:7050"}
            identity = {"name": agent, "zone": REGION + zone, "masters": control, "join_token": token}
            self.configure(agent, identity | listeners | AGENT_SETTINGS)
        for name in MASTERS + AGENTS:
            self.start(name)
        ecs = self.client("ecs", SURVIVOR)
        until("the cluster exists", lambda: ecs.create_cluster(clusterName="default"))
        until("the agents register", lambda: len(ecs.list_container_instances()["containerInstanceArns"]) == len(AGENTS))
        image = build_image(directory / "image")
        until("the image is loaded", lambda: self.cli("image", "load", image))

    def configure(self, name, settings, tables=""):
        (self.directory / f"{name}.toml").write_text(toml(settings | {"data_dir": str(self.directory / name)}) + tables)

    def start(self, name):
        command = [self.binary, "server" if name in MASTERS else "agent", "--config", self.directory / f"{name}.toml"]
        self.processes[name] = spawn(*command, log=self.output / f"{name}.log")

    def cli(self, *arguments):
        return run(self.binary, *arguments)

    def client(self, service, master):
        keys = {f"aws_{name}": value for name, value in self.keys.items()}
        config = botocore.config.Config(retries={"total_max_attempts": 1})
        url = f"https://{addresses(master)['aws_addr']}"
        return boto3.Session().client(service, REGION, endpoint_url=url, verify=str(self.ca), config=config, **keys)

    def metrics(self, master):
        url = f"https://{addresses(master)['aws_addr']}/metrics"
        with urllib.request.urlopen(url, timeout=30, context=self.tls) as response:
            lines = [line.rsplit(" ", 1) for line in response.read().decode().splitlines() if not line.startswith("#")]
        return {series: float(value) for series, value in lines}

    def leader(self):
        is_leader = lambda master: self.metrics(master)["barque_raft_is_leader"]
        return until("a master leads", lambda: next(filter(is_leader, MASTERS), None))

    def transfer_leadership(self, master):
        def attempt():
            if self.leader() == master:
                return True
            self.cli("master", "lead", master)

        until(f"{master} leads", attempt)
