"""Sends the cases of `proxy_cases.py` through Barque, nginx and HAProxy, and prints a table of the results.

Barque must match one of the two, except where `DIFFERENCES` gives a reason. The arguments are a scratch directory and
the first of four free ports.
"""

import contextlib
import itertools
import queue
import socket
import socketserver
import subprocess
import sys
import threading
from pathlib import Path

import boto3
from certificates import certificate
from cryptography.hazmat.primitives.asymmetric import ec
from ecs_client import until
from proxy_cases import CASES, HOST, StreamTarget, WebTarget

SCRATCH, PORTS = Path(sys.argv[1]), itertools.count(int(sys.argv[2]))
LISTENERS = ["http", "early", "h2", "tcp"]
# The result of Barque, and the reason. `deploy/docs/reference/http-listeners.md` lists the same.
DIFFERENCES = {
    "103 Early Hints": ("200", "hyper's server cannot send interim responses, and hints are optional."),
    "Case of a response header": ("299 Etag", "hyper has no interface for the spelling, and names are case-insensitive."),
    "TCP: target that resets": ("reset", "As on AWS, a client can distinguish an aborted stream from a complete one."),
}
# The cases in which Barque behaves as nginx does. In all others, it behaves as HAProxy does.
AS_NGINX = {
    "Latin-1 and a backtick in the path",
    "Case of a request header",
    "Client that leaves during a long request",
    "3,000 multiplexed POSTs to a target that sends GOAWAY",
}

NGINX = """load_module /usr/lib/nginx/modules/ngx_stream_module.so;
daemon off; master_process off; pid {dir}/{name}.pid; error_log /dev/null; events {{}}
http {{
    access_log off; client_body_temp_path {dir}; proxy_temp_path {dir}; fastcgi_temp_path {dir};
    uwsgi_temp_path {dir}; scgi_temp_path {dir};
    {http}
}}
stream {{ {stream} }}"""
NGINX_TARGETS = """server {{ listen {early}; location / {{ client_max_body_size 1m; return 200; }} }}
    server {{ listen {h2} http2; keepalive_requests 100; return 200; }}"""
NGINX_PROXY = """client_max_body_size 0; proxy_http_version 1.1; proxy_buffering off;
    map $http_upgrade $hop {{ default upgrade; '' ''; }}
    proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $hop;
    server {{ listen {own[http]}; location / {{ proxy_pass http://{to[http]}; }} }}
    server {{ listen {own[early]}; location / {{ proxy_pass http://{to[early]}; }} }}
    server {{
        listen {own[h2]} ssl http2; ssl_certificate {dir}/both.pem; ssl_certificate_key {dir}/both.pem;
        location / {{ grpc_pass grpc://{to[h2]}; }}
    }}"""
HAPROXY = """global
    nbthread 1
    maxconn 200
defaults
    mode http
    timeout connect 10s
    timeout client 60s
    timeout server 60s
listen http
    bind {own[http]}
    server a {to[http]}
listen early
    bind {own[early]}
    server a {to[early]}
listen h2
    bind {own[h2]} ssl crt {dir}/both.pem alpn h2
    server a {to[h2]} proto h2
listen tcp
    mode tcp
    bind {own[tcp]}
    server a {to[tcp]}
"""


class Server(socketserver.ThreadingTCPServer):
    daemon_threads, request_queue_size = True, 128

    def handle_error(self, request, client_address):
        """Proxies abort connections on purpose."""


def serve(handler):
    server = Server((HOST, 0), handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


def reserve_ports(stack):
    """Returns a port for each listener. A socket that does not listen keeps the kernel from assigning it again."""
    ports = {}
    for name in LISTENERS:
        holder = stack.enter_context(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind((HOST, 0))
        ports[name] = holder.getsockname()[1]
    return ports


def addresses(ports):
    return {name: f"{HOST}:{port}" for name, port in ports.items()}


def accepts(port):
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


def start(stack, name, command, configuration, port):
    path = SCRATCH / f"{name}.conf"
    path.write_text(configuration)
    process = stack.enter_context(subprocess.Popen([*command, path]))
    stack.callback(process.kill)
    until(f"{name} listens", lambda: accepts(port), 60)


def start_nginx(stack, name, http, stream, port):
    start(stack, name, ["nginx", "-e", "stderr", "-c"], NGINX.format(dir=SCRATCH, name=name, http=http, stream=stream), port)


def start_barque(targets, pem):
    acm, ec2, elb = (boto3.client(name) for name in ["acm", "ec2", "elbv2"])
    subnets = ec2.describe_subnets()["Subnets"]
    vpc = subnets[0]["VpcId"]
    security_group = ec2.create_security_group(GroupName="open", Description="open", VpcId=vpc)["GroupId"]
    ec2.authorize_security_group_ingress(GroupId=security_group, IpProtocol="-1", CidrIp="0.0.0.0/0")
    place = {"Subnets": [subnet["SubnetId"] for subnet in subnets], "SecurityGroups": [security_group]}
    tls = {"Protocol": "HTTPS", "Certificates": [{"CertificateArn": acm.import_certificate(**pem)["CertificateArn"]}]}

    ports = dict(zip(LISTENERS, PORTS))
    for name, port in ports.items():
        kind, protocol = ("network", "TCP") if name == "tcp" else ("application", "HTTP")
        version = {"ProtocolVersion": "HTTP2"} if name == "h2" else {}
        balancer = elb.create_load_balancer(Name=name, Type=kind, **place)["LoadBalancers"][0]["LoadBalancerArn"]
        created = elb.create_target_group(Name=name, Protocol=protocol, Port=targets[name], VpcId=vpc, **version)
        group = created["TargetGroups"][0]["TargetGroupArn"]

        elb.register_targets(TargetGroupArn=group, Targets=[{"Id": "agent-1"}])
        actions = [{"Type": "forward", "TargetGroupArn": group}]
        elb.create_listener(LoadBalancerArn=balancer, Port=port, DefaultActions=actions, **(tls if version else {"Protocol": protocol}))

        health = lambda: elb.describe_target_health(TargetGroupArn=group)["TargetHealthDescriptions"][0]["TargetHealth"]
        until(f"the target of {name} is healthy", lambda: health()["State"] == "healthy" and accepts(port), 60)
    return ports


def observe(run, ports):
    try:
        return run(ports)
    except (TimeoutError, queue.Empty):
        return "timeout"
    except ConnectionError:
        return "reset"


def main(stack):
    pem = certificate(ec.generate_private_key(ec.SECP256R1()))
    (SCRATCH / "both.pem").write_bytes(pem["Certificate"] + pem["PrivateKey"])

    targets = reserve_ports(stack) | {"http": serve(WebTarget), "tcp": serve(StreamTarget)}
    to = addresses(targets)
    start_nginx(stack, "targets", NGINX_TARGETS.format(**to), "", targets["h2"])

    proxies = {"Barque": start_barque(targets, pem), "nginx": reserve_ports(stack), "HAProxy": reserve_ports(stack)}
    own = addresses(proxies["nginx"])
    stream = f"server {{ listen {own['tcp']}; proxy_pass {to['tcp']}; proxy_half_close on; }}"
    start_nginx(stack, "nginx", NGINX_PROXY.format(dir=SCRATCH, own=own, to=to), stream, proxies["nginx"]["h2"])
    haproxy = HAPROXY.format(dir=SCRATCH, own=addresses(proxies["HAProxy"]), to=to)
    start(stack, "haproxy", ["haproxy", "-q", "-db", "-f"], haproxy, proxies["HAProxy"]["h2"])

    failures = []
    print("| Case | Barque | nginx | HAProxy | Reason for a difference |\n|---|---|---|---|---|")
    for title, run in CASES:
        barque, nginx, haproxy = (observe(run, ports) for ports in proxies.values())
        expected, reason = DIFFERENCES.get(title, (nginx if title in AS_NGINX else haproxy, ""))
        print("|", " | ".join([title, barque, nginx, haproxy, reason]), "|", flush=True)

        if barque != expected or barque == "timeout":
            failures.append(title)
    assert not failures, failures


with contextlib.ExitStack() as resources:
    main(resources)
