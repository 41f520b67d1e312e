"""Runs the outside services of a public site at 10.0.0.1: Unbound, Pebble and a mail relay that requires TLS and a password.

Arguments: the shared directory, the lifetime of certificates in seconds, and the records of the zone example.com. The directory
gets `trust.pem`, which verifies Pebble, its certificates and the relay, and `mail.txt`, with one line per message. The script
prints a line when it is ready, and ends with its standard input.
"""

import email
import email.policy
import json
import logging
import os
import ssl
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

ADDRESS = "10.0.0.1"
directory, lifetime_s, records = sys.argv[1:]
os.chdir(directory)
logging.disable(logging.WARNING)


def start(*command, **variables):
    log = open(f"{command[0]}.log", "w")
    subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], env=os.environ | variables, stdout=log, stderr=log)


class Mailbox:
    async def handle_DATA(self, server, session, envelope):
        message = email.message_from_bytes(envelope.content, policy=email.policy.default)
        with open("mail.txt", "a") as file:
            print(*envelope.rcpt_tos, message["Subject"], " ".join(message.get_content().split()), sep=" | ", file=file)
        return "250 OK"


def authenticate(server, session, envelope, mechanism, data):
    return AuthResult(success=(data.login, data.password) == (b"barque", b"hunter2"), handled=False)


request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
subprocess.run(f"{request} -subj /CN=root -keyout root.key -out root.pem".split(), check=True, capture_output=True)
leaf = f"-subj /CN=server -addext subjectAltName=IP:{ADDRESS} -addext basicConstraints=CA:FALSE -CA root.pem -CAkey root.key"
subprocess.run(f"{request} {leaf} -keyout server.key -out server.pem".split(), check=True, capture_output=True)

Path("zone").write_text(f"$ORIGIN example.com.\n$TTL 1\n@ SOA ns admin 1 60 60 60 1\n@ NS ns\nns A {ADDRESS}\n{records}\n")
Path("unbound.conf").write_text(f"""
server:
    interface: {ADDRESS}
    access-control: 10.0.0.0/8 allow
    module-config: iterator
    username: ""
    chroot: ""
    pidfile: ""
    directory: "{directory}"
    use-syslog: no
auth-zone:
    name: example.com
    zonefile: zone
    for-downstream: no
""")
start("unbound", "-d", "-c", "unbound.conf")

pebble = {
    "listenAddress": f"{ADDRESS}:14000",
    "managementListenAddress": f"{ADDRESS}:15000",
    "certificate": "server.pem",
    "privateKey": "server.key",
    "httpPort": 80,
    "tlsPort": 443,
    "certificateValidityPeriod": int(lifetime_s),
}
Path("pebble.json").write_text(json.dumps({"pebble": pebble}))
start("pebble", "-config", "pebble.json", "-dnsserver", f"{ADDRESS}:53", PEBBLE_VA_NOSLEEP="1", PEBBLE_AUTHZREUSE="0")

server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
server.load_cert_chain("server.pem", "server.key")
Path("mail.txt").touch()
options = {"tls_context": server, "require_starttls": True, "authenticator": authenticate, "auth_required": True}
Controller(Mailbox(), hostname=ADDRESS, port=587, server_hostname="relay", ready_timeout=60, **options).start()

client = urllib.request.HTTPSHandler(context=ssl._create_unverified_context())
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), client)
deadline = time.monotonic() + 60
while True:
    try:
        Path("trust.pem").write_bytes(Path("root.pem").read_bytes() + opener.open(f"https://{ADDRESS}:15000/roots/0").read())
        break
    except OSError:
        assert time.monotonic() < deadline, Path("pebble.log").read_text()
        time.sleep(0.1)

print("ready", flush=True)
sys.stdin.read()
