"""The exceptions of the library."""

import grpc

TRANSIENT = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)
# Proxies and HTTP/2 report a broken stream with these.
BROKEN = (grpc.StatusCode.INTERNAL, grpc.StatusCode.UNKNOWN, grpc.StatusCode.CANCELLED)


class Error(Exception):
    """A call has failed.

    Attributes:
        code: The `grpc.StatusCode`.
        error_type: AWS's error type, such as `ClusterNotFoundException`, or None.
        current_version: The version of the resource if the call expected another, or None.
    """

    def __init__(self, code, message, metadata=()):
        super().__init__(f"{code.name}: {message}")
        metadata = dict(metadata or ())
        self.code = code
        # An agent marks the calls that it has not forwarded.
        self._is_unsent = "barque-unsent" in metadata
        self.error_type = metadata.get("barque-error")
        self.current_version = int(metadata["barque-version"]) if "barque-version" in metadata else None

    @classmethod
    def of(cls, error):
        """Converts a `grpc.RpcError`."""
        return cls(error.code(), error.details(), error.trailing_metadata())

    @property
    def is_transient(self):
        """Whether another master might serve the call. A write that fails in this way may have taken effect."""
        if self.error_type is None:
            return self.code in TRANSIENT + BROKEN
        return self.code in TRANSIENT and self.error_type != "TargetNotConnectedException"


class WatchExpired(Exception):
    """The masters no longer have the next changes. List the resources again, and start a new watch."""
