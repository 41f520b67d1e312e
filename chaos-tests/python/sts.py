"""Assumes roles with boto3 and the AWS CLI: with a key, and with an RS256 token of a provider on loopback."""

import base64
import datetime
import http.server
import ipaddress
import json
import os
import pathlib
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request

import boto3
from botocore.exceptions import ClientError
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa

iam, sts = boto3.client("iam"), boto3.client("sts")
account = sts.get_caller_identity()["Account"]
key = rsa.generate_private_key(65537, 2048)
directory = tempfile.TemporaryDirectory()


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def document(**statement):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


def error_of(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"], error.response["ResponseMetadata"]["HTTPStatusCode"]
    return None


def write(name, data):
    path = pathlib.Path(directory.name, name)
    path.write_bytes(data)
    return str(path)


class Provider(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        modulus = encode(key.public_key().public_numbers().n.to_bytes(256, "big"))
        documents = {
            "/.well-known/openid-configuration": {"issuer": url, "jwks_uri": f"{url}/keys"},
            "/keys": {"keys": [{"kty": "RSA", "kid": "1", "use": "sig", "alg": "RS256", "n": modulus, "e": "AQAB"}]},
        }
        body = json.dumps(documents[self.path]).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def start_provider():
    """Returns the provider's URL and the thumbprint of its self-signed certificate."""
    name, now = x509.Name.from_rfc4514_string("CN=provider"), datetime.datetime.now(datetime.timezone.utc)
    day, host = datetime.timedelta(days=1), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
    certificate = builder.add_extension(x509.SubjectAlternativeName([host]), False).sign(key, hashes.SHA256())
    pem = serialization.Encoding.PEM
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(write("provider.pem", private + certificate.public_bytes(pem)))
    server = http.server.HTTPServer(("127.0.0.1", 0), Provider)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"https://127.0.0.1:{server.server_port}", certificate.fingerprint(hashes.SHA1()).hex()


def token(subject):
    claims = {"iss": url, "sub": subject, "aud": "sts.amazonaws.com", "exp": int(time.time()) + 600}
    message = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "1"}, claims))
    return f"{message}.{encode(key.sign(message.encode(), padding.PKCS1v15(), hashes.SHA256()))}"


def get(presigned):
    try:
        return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(presigned).read().decode()
    except urllib.error.HTTPError as error:
        return error.read().decode()


condition = {"StringEquals": {"sts:ExternalId": "acme"}}
trust = document(Action=["sts:AssumeRole", "sts:TagSession"], Principal={"AWS": account}, Condition=condition)
role = iam.create_role(RoleName="deploy", AssumeRolePolicyDocument=trust)["Role"]
iam.put_role_policy(RoleName="deploy", PolicyName="ecs", PolicyDocument=document(Action="ecs:List*", Resource="*"))
request = {"RoleArn": role["Arn"], "RoleSessionName": "build"}
assert error_of(sts.assume_role, **request) == ("AccessDenied", 403)
policy = document(Action="ecs:ListClusters", Resource="*")
assumed = sts.assume_role(**request, ExternalId="acme", Policy=policy, Tags=[{"Key": "team", "Value": "red"}])
assert assumed["AssumedRoleUser"]["AssumedRoleId"] == f"{role['RoleId']}:build", assumed["AssumedRoleUser"]
session = boto3.Session(*(assumed["Credentials"][name] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")))
session.client("ecs").list_clusters()
assert error_of(session.client("ecs").list_task_definitions) == ("AccessDeniedException", 400)
assert error_of(session.client("iam").list_roles) == ("AccessDenied", 403)

presigned = session.client("sts").generate_presigned_url("get_caller_identity", ExpiresIn=600, HttpMethod="GET")
assert f"<Arn>arn:aws:sts::{account}:assumed-role/deploy/build</Arn>" in get(presigned), get(presigned)
assert "SignatureDoesNotMatch" in get(presigned.replace("Expires=600", "Expires=900"))

url, thumbprint = start_provider()
provider = iam.create_open_id_connect_provider(Url=url, ClientIDList=["sts.amazonaws.com"], ThumbprintList=[thumbprint])
trust = document(
    Action="sts:AssumeRoleWithWebIdentity",
    Principal={"Federated": provider["OpenIDConnectProviderArn"]},
    Condition={"StringLike": {f"{url.removeprefix('https://')}:sub": "repo:acme/*"}},
)
iam.update_assume_role_policy(RoleName="deploy", PolicyDocument=trust)
denial = error_of(sts.assume_role_with_web_identity, **request, WebIdentityToken=token("repo:evil/shop"))
assert denial == ("AccessDenied", 403), denial

# Without a key, the CLI exchanges the token file by itself. It caches the credentials in its home directory.
environment = {name: value for name, value in os.environ.items() if "ACCESS_KEY" not in name}
environment.update(
    HOME=directory.name,
    AWS_ROLE_ARN=role["Arn"],
    AWS_ROLE_SESSION_NAME="ci",
    AWS_WEB_IDENTITY_TOKEN_FILE=write("token", token("repo:acme/shop").encode()),
)
command = [sys.executable, "-m", "awscli", "sts", "get-caller-identity", "--output", "json"]
identity = json.loads(subprocess.check_output(command, env=environment))
assert identity["Arn"] == f"arn:aws:sts::{account}:assumed-role/deploy/ci", identity
