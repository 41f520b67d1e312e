"""Pushes or pulls an image of the repository `blobs` through one master, and checks its digests.

Arguments: `push` or `pull`, and the tag, which determines the content.
"""

import contextlib
import hashlib
import json
import os
import random
import ssl
import sys
import urllib.request

import boto3

action, tag = sys.argv[1:]
ecr = boto3.client("ecr")
token = ecr.get_authorization_token()["authorizationData"][0]["authorizationToken"]
tls = ssl.create_default_context(cafile=os.environ.get("AWS_CA_BUNDLE"))
MEDIA = "application/vnd.oci.image."


def send(method, path, body=None, **headers):
    headers = {"Authorization": f"Basic {token}", "Content-Type": "application/octet-stream", **headers}
    request = urllib.request.Request(os.environ["AWS_ENDPOINT_URL"] + path, body, headers, method=method)
    try:
        return urllib.request.urlopen(request, context=tls)
    except urllib.error.HTTPError as error:
        sys.exit(f"{method} {path}: {error.code} {error.read().decode()}")


def digest(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


def describe(kind, data):
    return {"mediaType": MEDIA + kind, "digest": digest(data), "size": len(data)}


# The layer is large enough for a multipart upload.
layer, config = random.Random(tag).randbytes(12 << 20), json.dumps({"author": tag}).encode()
members = {"config": describe("config.v1+json", config), "layers": [describe("layer.v1.tar", layer)]}
manifest = json.dumps({"schemaVersion": 2, "mediaType": MEDIA + "manifest.v1+json", **members}).encode()

if action == "push":
    with contextlib.suppress(ecr.exceptions.RepositoryAlreadyExistsException):
        ecr.create_repository(repositoryName="blobs")
    for blob in [config, layer]:
        upload = send("POST", "/v2/blobs/blobs/uploads/").headers["Location"]
        send("PUT", f"{upload}{'&' if '?' in upload else '?'}digest={digest(blob)}", blob)
    send("PUT", f"/v2/blobs/manifests/{tag}", manifest, **{"Content-Type": MEDIA + "manifest.v1+json"})
else:
    assert send("GET", f"/v2/blobs/manifests/{tag}").read() == manifest
    for blob in [config, layer]:
        assert send("GET", f"/v2/blobs/blobs/{digest(blob)}").read() == blob
    assert send("GET", f"/v2/blobs/blobs/{digest(layer)}", Range="bytes=6000000-6999999").read() == layer[6000000:7000000]
