"""Selects the master that serves a client."""

import collections
import logging
import threading
import urllib.parse

import grpc
from grpc_health.v1 import health_pb2, health_pb2_grpc

from barque.errors import Error

HEALTH_TIMEOUT_S = 3
OPTIONS = [
    # HTTP/2 pings detect a host that disappears without closing the connection.
    ("grpc.keepalive_time_ms", 5000),
    ("grpc.keepalive_timeout_ms", 5000),
    ("grpc.http2.ping_timeout_ms", 5000),
    ("grpc.http2.max_pings_without_data", 0),
    # A new channel must not inherit the reconnection delay of one that has failed.
    ("grpc.use_local_subchannel_pool", 1),
]
# The name in the certificate of every master, whatever its address.
TLS_OPTIONS = [("grpc.ssl_target_name_override", "master.barque.internal")]

log = logging.getLogger("barque")


class Masters:
    """The masters of an installation, and the connection to one of them."""

    def __init__(self, addresses, tls):
        self._addresses = collections.deque(parse(address, tls) for address in addresses)
        if not self._addresses:
            raise ValueError("no address was given")
        self._tls = tls
        self._channel = None
        self._is_closed = False
        self._lock = threading.Lock()

    def select(self, accepts_any):
        """Returns the current channel, or connects to a master that has a leader. If none has and `accepts_any` is
        set, any reachable master will do, because it can serve stale reads."""
        with self._lock:
            if self._is_closed:
                raise ValueError("the client is closed")
            if self._channel is None:
                self._channel = self._connect(accepts_any)
            return self._channel

    def mark_failed(self, channel):
        """Makes the next call select a master again. Other calls on the channel continue."""
        with self._lock:
            if channel is self._channel:
                self._channel = None
                self._addresses.rotate(-1)

    def close(self):
        with self._lock:
            self._is_closed = True
            if self._channel is not None:
                self._channel.close()
            self._channel = None

    def _connect(self, accepts_any):
        reachable = None
        for _ in range(len(self._addresses)):
            address = self._addresses[0]
            channel = self._open(address)
            try:
                health = health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(), timeout=HEALTH_TIMEOUT_S)
                if health.status == health.SERVING:
                    log.debug("connected to %s", address)
                    return channel
                reachable = address
                cause = f"{address} has no leader"
            except grpc.RpcError as error:
                cause = f"{address}: {error.details()}"
            channel.close()
            self._addresses.rotate(-1)

        if accepts_any and reachable:
            return self._open(reachable)
        raise Error(grpc.StatusCode.UNAVAILABLE, f"failed to connect to a master: {cause}")

    def _open(self, address):
        if self._tls is None:
            return grpc.insecure_channel(address, OPTIONS)
        return grpc.secure_channel(address, self._tls, OPTIONS + TLS_OPTIONS)


def parse(address, tls):
    """Returns the `host:port` of an address that may have a scheme."""
    url = urllib.parse.urlsplit(address if "://" in address else f"//{address}")
    if url.scheme == "https" and tls is None:
        raise ValueError(f"failed to verify {address}: supply an identity (BARQUE_IDENTITY) or the installation's CA (AWS_CA_BUNDLE)")
    return url.netloc if url.port else f"{url.netloc}:{443 if tls else 80}"
