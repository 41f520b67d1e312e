"""Signs in to the console of three masters through oidc-provider-mock, and forges each part of the exchange.

    console_oidc.py HOST CERTIFICATE MASTERS CONFIG_COMMAND ...

The provider listens on HOST. CERTIFICATE is a file with its certificate and key, or is empty for plain HTTP. MASTERS has
the URLs of the masters' AWS endpoints, separated by commas. CONFIG_COMMAND is `barque config` on a master.
"""

import base64
import hashlib
import json
import logging
import os
import re
import subprocess
import sys
import threading
import urllib.parse

import boto3
import flask
import oidc_provider_mock
from console_client import ENDPOINT, send
from ecs_client import until
from werkzeug.serving import make_server

HOST, CERTIFICATE, MASTERS, *CONFIG_COMMAND = sys.argv[1:]
MASTERS = MASTERS.split(",")
iam = boto3.client("iam")

os.environ["AUTHLIB_INSECURE_TRANSPORT"] = "1"
logging.getLogger("werkzeug").setLevel(logging.ERROR)
provider = oidc_provider_mock.app(require_nonce=True)
token_requests = []
# The function that replaces the next ID token.
forgeries = []


@provider.after_request
def observe_and_forge(response):
    if flask.request.path.endswith("/token"):
        token_requests.append(flask.request.form.to_dict())
        if forgeries:
            response.set_data(json.dumps({"id_token": forgeries.pop()(response.json["id_token"])}))
    return response


server = make_server(HOST, 0, provider, threaded=True, ssl_context=(CERTIFICATE, CERTIFICATE) if CERTIFICATE else None)
threading.Thread(target=server.serve_forever, daemon=True).start()
PROVIDER = f"{HOST}:{server.server_port}"
ISSUER = f"{'https' if CERTIFICATE else 'http'}://{PROVIDER}"

# The browser trusts the provider as well as the masters.
if CERTIFICATE:
    with open(CERTIFICATE) as own, open(os.environ["AWS_CA_BUNDLE"], "a") as bundle:
        bundle.write(own.read())


def config(*arguments):
    return subprocess.run([*CONFIG_COMMAND, *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def create_role(name, actions, principal):
    trust = {"Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity", "Principal": {"Federated": principal},
             "Condition": {"StringEquals": {f"{PROVIDER}:aud": "console"}}}
    allow = {"Effect": "Allow", "Action": actions, "Resource": "*"}
    iam.create_role(RoleName=name, AssumeRolePolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [trust]}))
    iam.put_role_policy(RoleName=name, PolicyName="console", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [allow]}))


class Attempt:
    """A browser that has signed in at the provider, and has not yet returned to the console."""

    def __init__(self, subject, claims, **replaced):
        send("PUT", f"{ISSUER}/users/{subject}", json.dumps(claims), {"Content-Type": "application/json"}).read()
        started = send("GET", f"{ENDPOINT}/ui/sign-in/oidc")
        assert started.status == 303, started.read()
        assert all(part in started.headers["Set-Cookie"] for part in ("HttpOnly", "Secure", "SameSite=Lax"))
        self.cookie = started.headers["Set-Cookie"].split(";")[0]

        url, query = started.headers["Location"].split("?")
        self.parameters = dict(urllib.parse.parse_qsl(query)) | replaced
        form = {"Content-Type": "application/x-www-form-urlencoded"}
        authorized = send("POST", f"{url}?{urllib.parse.urlencode(self.parameters)}", f"sub={subject}", form)
        self.callback = authorized.headers["Location"].removeprefix(ENDPOINT)

    def finish(self, master=ENDPOINT, cookie=None):
        # As behind a load balancer, any master can receive the request.
        headers = {"Cookie": self.cookie if cookie is None else cookie, "Host": ENDPOINT.removeprefix("https://")}
        return send("GET", f"{master}{self.callback}", headers=headers)


def session_cookie(response):
    assert response.status == 303, response.read()
    return response.headers.get_all("Set-Cookie")[0].split(";")[0]


def assert_refused(response, status, text):
    page = response.read().decode()
    assert response.status == status and text in page, (response.status, text, page)
    assert all("Max-Age=0" in cookie for cookie in response.headers.get_all("Set-Cookie") or [])


def has_button(master):
    return "/ui/sign-in/oidc" in send("GET", f"{master}/ui/").read().decode()


def configure():
    assert not has_button(ENDPOINT)
    assert_refused(send("GET", f"{ENDPOINT}/ui/sign-in/oidc"), 403, "not configured")
    assert "HTTPS" in config("set", "oidc.issuer=http://login.example", "oidc.client_id=console").stdout

    account = boto3.client("sts").get_caller_identity()["Account"]
    create_role("operators", ["*"], f"arn:aws:iam::{account}:oidc-provider/{PROVIDER}")
    create_role("viewers", ["barque:GetSigninToken"], f"arn:aws:iam::{account}:oidc-provider/{PROVIDER}")
    create_role("foreign", ["*"], f"arn:aws:iam::{account}:oidc-provider/login.example")

    rules = [("groups", "ops", "operators"), ("email", "bob@example.com", "viewers"), ("groups", "other", "foreign")]
    roles = ",".join(f"{{claim='{claim}',value='{value}',role='{role}'}}" for claim, value, role in rules)
    result = config("set", f"oidc.issuer={ISSUER}", "oidc.client_id=console", "oidc.client_secret=planted", f"oidc.roles=[{roles}]")
    assert result.returncode == 0, result.stdout
    assert "planted" not in result.stdout + config("ls").stdout
    until("every master offers single sign-on", lambda: all(map(has_button, MASTERS)), 30)


def any_master_finishes_a_sign_in():
    for master in MASTERS:
        attempt = Attempt("ann", {"groups": ["staff", "ops"]})
        cookie = session_cookie(attempt.finish(master))
        assert "assumed-role/operators/ann" in send("GET", f"{ENDPOINT}/ui/", headers={"Cookie": cookie}).read().decode()

        challenge = encode(hashlib.sha256(token_requests[-1]["code_verifier"].encode()).digest())
        assert (attempt.parameters["code_challenge_method"], attempt.parameters["code_challenge"]) == ("S256", challenge)
        assert_refused(attempt.finish(master), 403, "rejected the authorization code")


def role_decides_the_permissions():
    cookie = session_cookie(Attempt("bob", {"email": "bob@example.com", "email_verified": True}).finish())
    assert send("GET", f"{ENDPOINT}/ui/topology", headers={"Cookie": cookie}).status == 403

    assert_refused(Attempt("eve", {"email": "bob@example.com", "email_verified": False}).finish(), 403, "gives you a role")
    assert_refused(Attempt("eve", {"groups": ["opsx"]}).finish(), 403, "gives you a role")
    assert_refused(Attempt("eve", {"Groups": ["ops"]}).finish(), 403, "gives you a role")
    assert_refused(Attempt("eve", {"groups": ["other"]}).finish(), 403, "trust policy")


def forgeries_are_refused():
    claims = {"groups": ["ops"]}
    for cookie in ("", Attempt("ann", claims).cookie):
        assert_refused(Attempt("ann", claims).finish(cookie=cookie), 401, "another browser")
    assert_refused(Attempt("ann", claims, nonce="replayed").finish(), 403, "nonce")

    def promote(token):
        header, payload, signature = token.split(".")
        payload = json.loads(base64.urlsafe_b64decode(payload + "==")) | claims
        return ".".join([header, encode(json.dumps(payload).encode()), signature])

    forgeries.append(promote)
    assert_refused(Attempt("eve", {}).finish(), 403, "signature")
    forgeries.append(lambda token: ".".join([encode(b'{"alg":"none"}'), token.split(".")[1], ""]))
    assert_refused(Attempt("ann", claims).finish(), 403, "must be signed")

    # The provider has signed this token for the attempt's nonce, but for another client.
    attempt = Attempt("ann", claims)
    other = Attempt("ann", claims, client_id="other", nonce=attempt.parameters["nonce"])
    form = {"grant_type": "authorization_code", "code": re.search(r"code=([^&]+)", other.callback)[1],
            "redirect_uri": other.parameters["redirect_uri"], "client_id": "other", "client_secret": "any"}
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    token = json.load(send("POST", f"{ISSUER}/oauth2/token", urllib.parse.urlencode(form), headers))["id_token"]
    forgeries.append(lambda _: token)
    assert_refused(attempt.finish(), 403, "claim: aud")


configure()
any_master_finishes_a_sign_in()
role_decides_the_permissions()
forgeries_are_refused()
