"""Responds with the secret that botocore has read at the start, the pod's name and the role's ARN."""

import http.server
import os
import signal
import socket
import socketserver
import sys

import botocore.session

session = botocore.session.get_session()
secret = session.create_client("secretsmanager").get_secret_value(SecretId="greeting")["SecretString"]
identity = session.create_client("sts").get_caller_identity()["Arn"]
body = f"{secret} from {socket.gethostname()} as {identity}\n".encode()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
print(body.decode(), end="", flush=True)
if "--once" not in sys.argv:
    Server(("", 8080), Handler).serve_forever()
