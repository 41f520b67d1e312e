"""Receives messages over HTTP at 10.0.0.1, confirms the subscription through its link, and verifies the signatures."""

import base64
import http.server
import json
import os
import queue
import ssl
import threading
import urllib.request

import boto3
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec

SIGNED = ["Message", "MessageId", "Subject", "SubscribeURL", "Timestamp", "Token", "TopicArn", "Type"]
received = queue.Queue()


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        received.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(200)
        self.end_headers()


def get(url):
    return urllib.request.urlopen(url, context=ssl.create_default_context(cafile=os.environ["AWS_CA_BUNDLE"])).read()


def receive():
    message = received.get(timeout=60)
    key = x509.load_pem_x509_certificate(get(message["SigningCertURL"])).public_key()
    text = "".join(f"{name}\n{message[name]}\n" for name in SIGNED if name in message)
    key.verify(base64.b64decode(message["Signature"]), text.encode(), ec.ECDSA(hashes.SHA256()))
    return message


server = http.server.HTTPServer(("10.0.0.1", 0), Receiver)
threading.Thread(target=server.serve_forever, daemon=True).start()

sns = boto3.client("sns")
topic = sns.create_topic(Name="hooks")["TopicArn"]
sns.subscribe(TopicArn=topic, Protocol="http", Endpoint=f"http://10.0.0.1:{server.server_port}/")
assert b"SubscriptionArn" in get(receive()["SubscribeURL"])

text = "é" * 100_000
sns.publish(TopicArn=topic, Subject="Large", Message=text)
assert receive()["Message"] == text
