"""Sends real traffic through every kind of listener. The targets are servers in this process, which are registered as
ports of the instance `agent-1`. The arguments are a scratch directory and the first of nine free ports."""

import base64
import hashlib
import itertools
import os
import re
import signal
import socket
import socketserver
import ssl
import subprocess
import sys
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import boto3
import grpc
from certificates import certificate
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from ecs_client import until
from grpc_health.v1 import health, health_pb2, health_pb2_grpc

SCRATCH, PORTS = sys.argv[1], itertools.count(int(sys.argv[2]))
HOST, INSTANCE, TIMEOUT_S = "127.0.0.1", "agent-1", 60
V2_SIGNATURE = b"\r\n\r\n\0\r\nQUIT\n"
acm, ec2, elb, elbv2 = (boto3.client(name) for name in ["acm", "ec2", "elb", "elbv2"])
socket.setdefaulttimeout(TIMEOUT_S)


RSA = certificate(rsa.generate_private_key(65537, 2048))
CERTIFICATE = acm.import_certificate(**RSA)["CertificateArn"]
TRUST = ssl.create_default_context(cadata=RSA["Certificate"].decode())


def split_v2(data):
    """Returns the source port in a proxy protocol v2 header, and the data after it."""
    assert data.startswith(V2_SIGNATURE), data
    return int.from_bytes(data[24:26], "big"), data[16 + int.from_bytes(data[14:16], "big") :]


class Echo(socketserver.StreamRequestHandler):
    def handle(self):
        while data := self.rfile.read1():
            self.wfile.write(data)


class DatagramEcho(socketserver.BaseRequestHandler):
    def handle(self):
        self.request[1].sendto(self.request[0], self.client_address)


class Web(BaseHTTPRequestHandler):
    """Responds with the forwarded protocol, or accepts a WebSocket and echoes one frame of 5 bytes."""

    protocol_version, wbufsize, requests = "HTTP/1.1", -1, 0

    def do_GET(self):
        Web.requests += 1
        if key := self.headers["Sec-WebSocket-Key"]:
            digest = hashlib.sha1(f"{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11".encode()).digest()
            self.respond(101, {"Upgrade": "websocket", "Connection": "Upgrade", "Sec-WebSocket-Accept": base64.b64encode(digest).decode()})
            self.wfile.flush()
            frame = self.rfile.read(11)
            self.wfile.write(b"\x81\x05" + bytes(byte ^ frame[2 + index % 4] for index, byte in enumerate(frame[6:])))
            self.close_connection = True
            return
        body = self.headers.get("X-Forwarded-Proto", "probe").encode()
        self.respond(200, {"Content-Length": len(body)})
        self.wfile.write(body)

    def respond(self, status, headers):
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()


def serve(kind, handler, has_tls=False):
    """Starts a target and returns its port."""
    server = type("Server", (kind,), {"daemon_threads": True, "request_queue_size": 128, "handle_error": lambda *_: None})((HOST, 0), handler)
    if has_tls:
        path, context = os.path.join(SCRATCH, "target.pem"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        with open(path, "wb") as file:
            file.write(RSA["Certificate"] + RSA["PrivateKey"])
        context.load_cert_chain(path)
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


ECHO, TLS_ECHO = (serve(socketserver.ThreadingTCPServer, Echo, has_tls=has_tls) for has_tls in [False, True])
WEB, TLS_WEB = (serve(ThreadingHTTPServer, Web, has_tls=has_tls) for has_tls in [False, True])
UDP_ECHO = serve(socketserver.UDPServer, DatagramEcho)

SUBNETS = ec2.describe_subnets()["Subnets"]
VPC = SUBNETS[0]["VpcId"]
GROUP = ec2.create_security_group(GroupName="open", Description="open", VpcId=VPC)["GroupId"]
ec2.authorize_security_group_ingress(GroupId=GROUP, IpProtocol="-1", CidrIp="0.0.0.0/0")
PLACE = {"Subnets": [subnet["SubnetId"] for subnet in SUBNETS], "SecurityGroups": [GROUP]}


def attributes(values):
    return [{"Key": key, "Value": value} for key, value in values.items()]


def listen(balancer, protocol, target_protocol, target_port, group_attributes=None, **settings):
    """Adds a listener with a group of one target, waits until that is healthy, and returns the listener's port."""
    port = next(PORTS)
    created = elbv2.create_target_group(Name=f"port-{port}", Protocol=target_protocol, Port=target_port, VpcId=VPC, **settings)
    group = created["TargetGroups"][0]["TargetGroupArn"]
    if group_attributes:
        elbv2.modify_target_group_attributes(TargetGroupArn=group, Attributes=attributes(group_attributes))
    elbv2.register_targets(TargetGroupArn=group, Targets=[{"Id": INSTANCE}])
    tls = {"Certificates": [{"CertificateArn": CERTIFICATE}]} if protocol in ["HTTPS", "TLS"] else {}
    actions = [{"Type": "forward", "TargetGroupArn": group}]
    elbv2.create_listener(LoadBalancerArn=balancer, Protocol=protocol, Port=port, DefaultActions=actions, **tls)
    state = lambda: elbv2.describe_target_health(TargetGroupArn=group)["TargetHealthDescriptions"][0]["TargetHealth"]["State"]
    until(f"the {target_protocol} target is healthy", lambda: state() == "healthy", TIMEOUT_S)
    return port


def create(kind):
    return elbv2.create_load_balancer(Name=kind, Type=kind, **PLACE)["LoadBalancers"][0]["LoadBalancerArn"]


def connect(port, has_tls=False):
    stream = socket.create_connection((HOST, port))
    return TRUST.wrap_socket(stream, server_hostname="localhost") if has_tls else stream


def echo(port, has_tls=False):
    """Returns the client's port, and what the target received of the line `ping`."""
    with connect(port, has_tls) as stream:
        stream.sendall(b"ping\n")
        received = b""
        while not received.endswith(b"ping\n"):
            received += (data := stream.recv(4096))
            assert data, received
        return stream.getsockname()[1], received


def fetch(scheme, port):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=TRUST))
    return opener.open(f"{scheme}://localhost:{port}/").read().decode()


def network():
    balancer, proxy_protocol = create("network"), {"proxy_protocol_v2.enabled": "true"}
    client_port, received = echo(listen(balancer, "TCP", "TCP", ECHO, proxy_protocol))
    assert split_v2(received) == (client_port, b"ping\n"), received
    assert echo(listen(balancer, "TLS", "TLS", TLS_ECHO), has_tls=True)[1] == b"ping\n"
    port = listen(balancer, "UDP", "UDP", UDP_ECHO, proxy_protocol, HealthCheckPort=str(ECHO))
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.connect((HOST, port))
        client.send(b"first")
        assert split_v2(client.recv(4096)) == (client.getsockname()[1], b"first")
        client.send(b"second")
        assert client.recv(4096) == b"second"
    print("Network Load Balancer: TCP, TLS to a TLS target, UDP and proxy protocol v2")


def classic():
    def listener(protocol, instance_protocol, instance_port):
        tls = {"SSLCertificateId": CERTIFICATE} if protocol in ["HTTPS", "SSL"] else {}
        return {"Protocol": protocol, "LoadBalancerPort": next(PORTS), "InstanceProtocol": instance_protocol, "InstancePort": instance_port, **tls}

    listeners = [listener("HTTP", "HTTP", WEB), listener("HTTPS", "HTTPS", TLS_WEB), listener("TCP", "TCP", ECHO), listener("SSL", "SSL", TLS_ECHO)]
    http, https, tcp, tls = (each["LoadBalancerPort"] for each in listeners)
    name = {"LoadBalancerName": "classic"}
    elb.create_load_balancer(Listeners=listeners, **name, **PLACE)
    check = {"Target": f"SSL:{TLS_ECHO}", "Interval": 30, "Timeout": 20, "HealthyThreshold": 2, "UnhealthyThreshold": 2}
    elb.configure_health_check(HealthCheck=check, **name)
    enabled = [{"AttributeName": "ProxyProtocol", "AttributeValue": "true"}]
    elb.create_load_balancer_policy(PolicyName="v1", PolicyTypeName="ProxyProtocolPolicyType", PolicyAttributes=enabled, **name)
    elb.set_load_balancer_policies_for_backend_server(InstancePort=ECHO, PolicyNames=["v1"], **name)
    elb.register_instances_with_load_balancer(Instances=[{"InstanceId": INSTANCE}], **name)
    state = lambda: elb.describe_instance_health(**name)["InstanceStates"][0]["State"]
    until("the instance is in service", lambda: state() == "InService", TIMEOUT_S)
    assert (fetch("http", http), fetch("https", https)) == ("http", "https")
    client_port, received = echo(tcp)
    assert received == f"PROXY TCP4 {HOST} {HOST} {client_port} {tcp}\r\nping\n".encode(), received
    assert echo(tls, has_tls=True)[1] == b"ping\n"
    print("Classic Load Balancer: HTTP, HTTPS, TCP with proxy protocol v1, and SSL")


def grpc_calls(balancer):
    server, status = grpc.server(ThreadPoolExecutor(4)), health.HealthServicer()
    health_pb2_grpc.add_HealthServicer_to_server(status, server)
    target_port = server.add_insecure_port(f"{HOST}:0")
    server.start()
    port = listen(balancer, "HTTPS", "HTTP", target_port, ProtocolVersion="GRPC")
    credentials, options = grpc.ssl_channel_credentials(RSA["Certificate"]), [("grpc.enable_http_proxy", 0)]
    with grpc.secure_channel(f"localhost:{port}", credentials, options) as channel:
        client, states = health_pb2_grpc.HealthStub(channel), health_pb2.HealthCheckResponse
        assert client.Check(health_pb2.HealthCheckRequest(), timeout=TIMEOUT_S).status == states.SERVING
        missing = client.Check.future(health_pb2.HealthCheckRequest(service="missing"), timeout=TIMEOUT_S)
        assert missing.code() == grpc.StatusCode.NOT_FOUND, missing
        updates = client.Watch(health_pb2.HealthCheckRequest(), timeout=TIMEOUT_S)
        assert next(updates).status == states.SERVING
        status.set("", states.NOT_SERVING)
        assert next(updates).status == states.NOT_SERVING
    server.stop(None)
    print("gRPC: a call, an error status and a stream")


def open_websocket(port):
    stream = connect(port, has_tls=True).makefile("rwb")
    upgrade = "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="
    stream.write(f"GET / HTTP/1.1\r\nHost: localhost\r\n{upgrade}\r\n\r\n".encode())
    stream.flush()
    head = b"".join(itertools.takewhile(bytes.strip, stream))
    assert head.startswith(b"HTTP/1.1 101") and b"s3pPLMBiTxaQ9kYGzzhZRbK+xOo=" in head, head
    return stream


def replace_certificate(port):
    """Alternates between ECDSA and RSA under the load of one client that keeps its connections and one that does not."""
    wrk = ["wrk", "-t1", "-c4", "-d600", "--timeout", "60", f"https://{HOST}:{port}/"]
    clients = [subprocess.Popen(wrk + extra, stdout=subprocess.PIPE, text=True) for extra in [[], ["-H", "Connection: close"]]]
    try:
        for key in [ec.generate_private_key(ec.SECP256R1()), rsa.generate_private_key(65537, 2048)] * 3:
            handled = Web.requests
            until("the load continues", lambda: Web.requests > handled + 200, TIMEOUT_S)
            replacement = certificate(key)
            acm.import_certificate(CertificateArn=CERTIFICATE, **replacement)
            is_served = lambda: ssl.get_server_certificate((HOST, port)).encode() == replacement["Certificate"]
            until("the new certificate is served", is_served, TIMEOUT_S)
    finally:
        for client in clients:
            client.send_signal(signal.SIGINT)
    outputs = [client.communicate()[0] for client in clients]
    counts = [int(re.search(r"(\d+) requests in", output)[1]) for output in outputs]
    assert all(counts) and not re.search("Socket errors|Non-2xx", "".join(outputs)), outputs
    print(f"6 certificate replacements: 0 of {counts[0]} requests on open and {counts[1]} on new connections failed")


def application():
    balancer = create("application")
    logs = {"access_logs.s3.enabled": "true", "access_logs.s3.bucket": "logs"}
    elbv2.modify_load_balancer_attributes(LoadBalancerArn=balancer, Attributes=attributes(logs))
    grpc_calls(balancer)
    port = listen(balancer, "HTTPS", "HTTPS", TLS_WEB, HealthCheckProtocol="HTTPS")
    assert fetch("https", port) == "https"
    websocket = open_websocket(port)
    replace_certificate(port)
    websocket.write(b"\x81\x85\0\0\0\0hello")
    websocket.flush()
    assert websocket.read(7) == b"\x81\x05hello"
    print("WebSocket to an HTTPS target: open across the replacements")


network()
classic()
application()
