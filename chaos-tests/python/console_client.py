"""An HTTP client for the console that neither follows redirects nor keeps cookies by itself."""

import html
import http.client
import json
import os
import re
import ssl
import urllib.parse

import boto3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

ENDPOINT = os.environ["AWS_ENDPOINT_URL"].rstrip("/")


def send(method, url, body=None, headers=None):
    """Returns the response without reading its body."""
    parts = urllib.parse.urlsplit(url)
    if parts.scheme == "https":
        context = ssl.create_default_context(cafile=os.environ["AWS_CA_BUNDLE"])
        connection = http.client.HTTPSConnection(parts.netloc, context=context, timeout=50)
    else:
        connection = http.client.HTTPConnection(parts.netloc, timeout=50)
    connection.request(method, url.removeprefix(f"{parts.scheme}://{parts.netloc}"), body, headers or {})
    return connection.getresponse()


def request_link(credentials=None, endpoint=ENDPOINT):
    request = AWSRequest("POST", f"{endpoint}/ui/link")
    session = boto3.Session()
    SigV4Auth(credentials or session.get_credentials(), "signin", session.region_name).add_auth(request)
    return send("POST", request.url, headers=dict(request.headers))


def link(credentials=None, endpoint=ENDPOINT):
    """Returns a sign-in link for the credentials, which are by default those of the environment."""
    response = request_link(credentials, endpoint)
    text = response.read().decode()
    assert response.status == 200, text
    return text.strip()


def redeem(link, endpoint=ENDPOINT, **headers):
    form = urllib.parse.urlencode({"link": link})
    return send("POST", f"{endpoint}/ui/sign-in", form, {"Origin": endpoint, **headers})


def user(name, *actions):
    """Creates a user that may perform the actions, and returns its credentials."""
    iam = boto3.client("iam")
    iam.create_user(UserName=name)
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": actions, "Resource": "*"}]}
    iam.put_user_policy(UserName=name, PolicyName="console", PolicyDocument=json.dumps(policy))
    key = iam.create_access_key(UserName=name)["AccessKey"]
    return Credentials(key["AccessKeyId"], key["SecretAccessKey"])


class Session:
    def __init__(self, link):
        response = redeem(link)
        assert response.status == 303, response.read()
        self.set_cookie = response.headers["Set-Cookie"]
        self.cookie = self.set_cookie.split(";")[0]

    def get(self, path="", endpoint=ENDPOINT):
        return send("GET", f"{endpoint}/ui/{path}", headers={"Cookie": self.cookie})

    def text(self, path=""):
        return self.get(path).read().decode()

    def csrf_token(self):
        return re.search(r'name="csrf" value="(\w+)"', self.text())[1]

    def post(self, path, form, headers=None):
        headers = {"Origin": ENDPOINT} if headers is None else headers
        return send("POST", f"{ENDPOINT}/ui/{path}", urllib.parse.urlencode(form), {"Cookie": self.cookie, **headers})


class Form:
    """The service editor without a browser. It posts only the given fields, so the others count as unchanged."""

    def __init__(self, path, credentials=None):
        self.session, self.path = Session(link(credentials)), path
        self.page = self.session.text(path)

    def value(self, name):
        found = re.search(rf'name="{name}" (?:value="([^"]*)|rows[^>]*>\n([^<]*))', self.page)
        assert found, (name, self.status, self.page[-2000:])
        return html.unescape(found[1] or found[2] or "")

    def post(self, **fields):
        response = self.session.post(self.path, {"csrf": self.value("csrf"), "version": self.value("version"), **fields})
        self.status, self.page = response.status, response.read().decode()

    def confirm(self, **fields):
        self.post(confirmed=self.value("confirmed"), **fields)
        assert self.status == 303, (self.status, re.findall(r'class="problem">([^<]*)', self.page) or self.page[-2000:])

    def apply(self, **fields):
        self.post(**fields)
        self.confirm(**fields)
