"""Turns AWS credentials into bearer tokens, in the format of `aws eks get-token`."""

import base64

import botocore.auth
import botocore.awsrequest
import botocore.exceptions
import grpc

from barque.errors import Error

# The request that a token signs. It is never sent.
URL = "https://sts.barque.internal/?Action=GetCallerIdentity&Version=2011-06-15"
AUDIENCE = {"x-k8s-aws-id": "barque.grpc"}


def sign(credentials, region):
    """Returns a token, which masters accept for 15 minutes."""
    try:
        frozen = credentials.get_frozen_credentials()
    except botocore.exceptions.BotoCoreError as error:
        # A task's credentials come from the masters, so their absence can be temporary.
        raise Error(grpc.StatusCode.UNAVAILABLE, f"failed to obtain credentials: {error}") from error

    request = botocore.awsrequest.AWSRequest("GET", URL, headers=AUDIENCE)
    botocore.auth.SigV4QueryAuth(frozen, "sts", region, expires=60).add_auth(request)
    return "k8s-aws-v1." + base64.urlsafe_b64encode(request.url.encode()).decode().rstrip("=")
