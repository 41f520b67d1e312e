"""The code that the example programs share: TLS, failover between masters and resumable watches."""

import collections
import os
import pathlib
import sys
import time

import grpc
from grpc_health.v1 import health_pb2, health_pb2_grpc

# grpcio-tools compiles the .proto files on import. An application would generate them once with grpc_tools.protoc.
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2]))
messages, services = grpc.protos_and_services("barque/control/v1/control.proto")

# Longer than a master waits for a leader, so that the master's error arrives first.
CALL_TIMEOUT_S = 15
CONNECT_TIMEOUT_S = 5
RETRY_BACKOFF_S = 0.25
# HTTP/2 pings detect a host that disappears without closing the connection.
KEEPALIVE = [
    ("grpc.keepalive_time_ms", 5000),
    ("grpc.keepalive_timeout_ms", 5000),
    ("grpc.http2.ping_timeout_ms", 5000),
    ("grpc.http2.max_pings_without_data", 0),
]


def log(message):
    print(message, file=sys.stderr)


def open_channel(url):
    scheme, _, address = url.rpartition("://")
    if scheme != "https":
        return grpc.insecure_channel(address, KEEPALIVE)
    # One file holds the private key, the client certificate and the CA certificate.
    pem = pathlib.Path(os.environ["BARQUE_IDENTITY"]).read_bytes()
    credentials = grpc.ssl_channel_credentials(root_certificates=pem, private_key=pem, certificate_chain=pem)
    return grpc.secure_channel(address, credentials, KEEPALIVE)


class Client:
    """A connection to one of the masters in BARQUE_ENDPOINT. With TLS, BARQUE_IDENTITY names the operator certificate."""

    def __init__(self):
        self._urls = collections.deque(os.environ["BARQUE_ENDPOINT"].split(","))
        self._channel = None

    def channel(self):
        """Returns the current connection, or waits until a master is ready and connects to it."""
        while self._channel is None:
            self._channel = open_channel(self._urls[0])
            # A master without quorum still accepts connections, so its health must be checked too.
            check = health_pb2_grpc.HealthStub(self._channel).Check
            try:
                health = check(health_pb2.HealthCheckRequest(), timeout=CONNECT_TIMEOUT_S)
            except grpc.RpcError as error:
                self.recover(error)
                continue
            if health.status == health.SERVING:
                log(f"connected to {self._urls[0]}")
            else:
                self._fail_over("the master is not ready")
        return self._channel

    def recover(self, error):
        """Switches to the next master if the current one failed. Raises an error that any master would return."""
        if error.code() not in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED):
            raise error
        self._fail_over(error.details())

    def _fail_over(self, cause):
        log(f"{self._urls[0]} failed: {cause}")
        self._channel.close()
        self._channel = None
        self._urls.rotate(-1)
        time.sleep(RETRY_BACKOFF_S)

    def retry(self, stub, method, request):
        """Repeats a call until a master responds, and returns the response and the log index that it reflects.

        A failed attempt may have taken effect, so the call must be a read or an idempotent write.
        """
        while True:
            try:
                response, call = getattr(stub(self.channel()), method).with_call(request, timeout=CALL_TIMEOUT_S)
                return response, int(dict(call.initial_metadata()).get("barque-index", 0))
            except grpc.RpcError as error:
                self.recover(error)

    def watch(self, index, cluster):
        """Yields lists of the changes after a log index, and resumes on another master after a failure.

        A change can be repeated after a failover. The generator ends if the masters no longer have the changes: read
        the current state and start a new watch.
        """
        while True:
            stream = services.WatchServiceStub(self.channel()).Watch(messages.WatchRequest(after_index=index, cluster=cluster))
            log(f"watching after index {index}")
            try:
                for response in stream:
                    if response.HasField("expired"):
                        return
                    index = response.index
                    yield response.changes
                self._fail_over("the watch ended")
            except grpc.RpcError as error:
                self.recover(error)
            finally:
                stream.cancel()
