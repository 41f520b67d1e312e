"""Sends calls to a master, and repeats them on another."""

import contextlib
import copy
import itertools
import os
import pathlib
import random
import time
import uuid

import botocore.session
import grpc
from google.protobuf import descriptor_pb2, message, message_factory

from barque import _token
from barque._masters import Masters
from barque.errors import Error, WatchExpired

# Longer than a master's own timeout, so that the master's error arrives first.
CALL_TIMEOUT_S = 35
BACKOFF_MIN_S = 0.05
BACKOFF_MAX_S = 1


class Client:
    """A connection to an installation. Threads can share it.

    The type of a request selects its RPC. If a master fails, the client selects another. It repeats the call there if
    the call is a read, an idempotent write, or a write with a `client_token`, which it fills in. Any other call raises
    an `Error` that `is_transient`, and may have taken effect.

    Args:
        addresses: The masters, such as `https://10.0.1.10:7010`. Earlier ones are preferred.
        identity: An operator's PEM file as bytes: a private key, its certificate and the CA's certificates.
        ca: The CA's certificates as PEM bytes, for TLS without an identity.
        credentials: AWS credentials of the installation, as a botocore `Credentials` object.
        region: The installation's region, for `credentials`.
        retry_timeout_s: For how long after its first failure a call is repeated.
    """

    def __init__(self, addresses, *, identity=None, ca=None, credentials=None, region="us-east-1", retry_timeout_s=60):
        tls = grpc.ssl_channel_credentials(identity or ca, identity, identity) if identity or ca else None
        self._masters = Masters(addresses, tls)
        self._credentials = credentials
        self._region = region
        self._retry_timeout_s = retry_timeout_s

    @classmethod
    def from_env(cls, **options):
        """Reads the addresses from BARQUE_ENDPOINT, or in a task from BARQUE_AGENT_ENDPOINT.

        The client uses the operator certificate in the file BARQUE_IDENTITY. Without one, it uses the credentials and
        the region that boto3 would, such as those of a task's role, and the file AWS_CA_BUNDLE verifies masters with TLS.
        """
        endpoint = os.environ.get("BARQUE_ENDPOINT") or os.environ.get("BARQUE_AGENT_ENDPOINT")
        if not endpoint:
            raise ValueError("BARQUE_ENDPOINT is not set: set it to the masters' URLs, or give the task a role")
        addresses = [address.strip() for address in endpoint.split(",")]
        if path := os.environ.get("BARQUE_IDENTITY"):
            return cls(addresses, identity=pathlib.Path(path).read_bytes(), **options)

        session = botocore.session.get_session()
        path = session.get_config_variable("ca_bundle")
        ca = pathlib.Path(path).read_bytes() if path and "https://" in endpoint else None
        region = os.environ.get("AWS_REGION") or session.get_config_variable("region") or "us-east-1"
        return cls(addresses, ca=ca, credentials=session.get_credentials(), region=region, **options)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        """Closes the connection. Calls and watches then raise `ValueError`."""
        self._masters.close()

    def call(self, request):
        """Returns the response to a request. Raises `Error` if the call fails."""
        return self.call_with_index(request)[0]

    def call_with_index(self, request):
        """Returns the response, and the log index that it reflects. A watch after that index misses no change."""
        request, is_repeatable = prepare(request)

        def attempt(channel, metadata):
            response, call = bind(channel.unary_unary, request).with_call(request, CALL_TIMEOUT_S, metadata)
            return response, int(dict(call.initial_metadata()).get("barque-index", 0))

        return self._retry(attempt, is_repeatable)

    def pages(self, request):
        """Yields each page of a list, with its log index. A watch after the first index misses no change."""
        request = copy.deepcopy(request)
        while True:
            page, index = self.call_with_index(request)
            yield page, index

            if not getattr(page, "next_page_token", ""):
                return
            request.page_token = page.next_page_token

    def list(self, request):
        """Yields the items of all pages of a list."""
        for page, _ in self.pages(request):
            items = next(field for field in page.DESCRIPTOR.fields if field.is_repeated)
            yield from getattr(page, items.name)

    def stream(self, requests):
        """Yields the responses of a streaming RPC, given its request or an iterable of requests.

        The call is repeated only until its first response, and never if its requests are a stream.
        """
        is_single = isinstance(requests, message.Message)
        if is_single:
            first, is_repeatable = prepare(requests)
        else:
            requests = iter(requests)
            first = next(requests)
            is_repeatable = False
            requests = itertools.chain([first], requests)

        def attempt(channel, metadata):
            responses = bind(channel.stream_stream, first)(iter([first]) if is_single else requests, metadata=metadata)
            return channel, responses, list(itertools.islice(responses, 1))

        channel, responses, received = self._retry(attempt, is_repeatable, is_replayable=is_single)
        try:
            yield from received
            yield from responses
        except grpc.RpcError as cause:
            error = Error.of(cause)
            if error.is_transient:
                self._masters.mark_failed(channel)
            raise error from None
        finally:
            responses.cancel()

    def watch(self, request):
        """Yields a `WatchResponse` for the changes that a `WatchRequest` selects, and resumes after a failover.

        Changes can be repeated after a failover. Raises `WatchExpired` if the masters no longer have the next ones.
        """
        request = copy.deepcopy(request)
        while True:
            has_started = False
            try:
                with contextlib.closing(self.stream(request)) as responses:
                    for response in responses:
                        if response.HasField("expired"):
                            raise WatchExpired(f"the changes after index {response.index} are no longer available")
                        has_started = True
                        request.after_index = response.index
                        yield response
            except Error as error:
                # A stream also ends when its credentials expire.
                if not has_started or not (error.is_transient or error.code == grpc.StatusCode.UNAUTHENTICATED):
                    raise
            time.sleep(BACKOFF_MIN_S)

    def _retry(self, attempt, is_repeatable, is_replayable=True):
        failed_at = None
        backoff_s = BACKOFF_MIN_S
        while True:
            try:
                metadata = self._metadata()
                channel = self._masters.select(accepts_any=failed_at is None)
                return attempt(channel, metadata)
            except Error as unsent:
                error = unsent
            except grpc.RpcError as cause:
                error = Error.of(cause)
                if error.is_transient and not error._is_unsent:
                    self._masters.mark_failed(channel)
                if not (error.is_transient and is_repeatable) and not (error._is_unsent and is_replayable):
                    raise error from None

            failed_at = failed_at or time.monotonic()
            if time.monotonic() - failed_at >= self._retry_timeout_s:
                raise error
            time.sleep(backoff_s * random.uniform(0.5, 1))
            backoff_s = min(2 * backoff_s, BACKOFF_MAX_S)

    def _metadata(self):
        if self._credentials is None:
            return ()
        return (("authorization", f"Bearer {_token.sign(self._credentials, self._region)}"),)


def method_of(request):
    """Returns the descriptor of the RPC that takes a request."""
    descriptor = request.DESCRIPTOR
    for service in descriptor.file.services_by_name.values():
        if method := service.methods_by_name.get(descriptor.name.removesuffix("Request")):
            return method
    raise TypeError(f"{descriptor.full_name} is not the request of an RPC")


def bind(multi_callable, request):
    method = method_of(request)
    response = message_factory.GetMessageClass(method.output_type)
    path = f"/{method.containing_service.full_name}/{method.name}"
    return multi_callable(path, type(request).SerializeToString, response.FromString)


def prepare(request):
    """Adds a client token to a copy of a request that lacks one. Returns it, and whether it can be sent twice."""
    fields = request.DESCRIPTOR.fields_by_name
    if "client_token" in fields:
        request = copy.deepcopy(request)
        request.client_token = request.client_token or uuid.uuid4().hex
        return request, True

    # After its own success, a conditional write would report a conflict with itself.
    is_conditional = "expected_version" in fields and request.HasField("expected_version")
    is_idempotent = method_of(request).GetOptions().idempotency_level != descriptor_pb2.MethodOptions.IDEMPOTENCY_UNKNOWN
    return request, is_idempotent and not is_conditional
