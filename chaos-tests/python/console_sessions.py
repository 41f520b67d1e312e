"""Checks the console's sign-in, sessions, CSRF protection and permissions over HTTP, on three masters with TLS.

    console_sessions.py BARQUE DEV_JSON LINK_PRINTED_BY_BARQUE_DEV
"""

import concurrent.futures
import json
import pathlib
import re
import subprocess
import sys

import boto3
from botocore.credentials import Credentials
from console_client import ENDPOINT, Session, link, redeem, request_link, send, user
from ecs_client import until

BARQUE, DEV_FILE, DEV_LINK = sys.argv[1], pathlib.Path(sys.argv[2]), sys.argv[3]
DEV = json.loads(DEV_FILE.read_text())
MASTERS = [f"https://{master['aws'].split('//')[-1]}" for master in DEV["masters"]]
iam = boto3.client("iam")


def barque(*arguments, identity=DEV["identity"]):
    environment = {"BARQUE_ENDPOINT": ",".join(DEV["grpc"]), "BARQUE_IDENTITY": str(identity)}
    return subprocess.run([BARQUE, *arguments], env=environment, check=True, capture_output=True, text=True).stdout


def wait_for_end(session):
    until("the session has ended", lambda: all(session.get("", master).status == 401 for master in MASTERS), 30)


def link_works_once_across_masters():
    fresh = link()
    assert redeem(fresh, Origin="https://elsewhere.example").status == 403
    with concurrent.futures.ThreadPoolExecutor() as pool:
        statuses = sorted(pool.map(lambda master: redeem(fresh, master).status, MASTERS * 2))
    assert statuses == [303] + [401] * 5, statuses
    # The last form exceeds the socket buffers, so the client is still writing when the master can reject it.
    assert [redeem(text).status for text in ("", "#", "ü" * 1_300_000)] == [401] * 3
    assert send("POST", f"{ENDPOINT}/ui/link").status in (400, 403)
    assert request_link(Credentials(DEV["access_key_id"], "x" * 40)).status in (400, 403)


def pages_need_a_session(session):
    assert all(session.get("", master).status == 200 for master in MASTERS)
    for attribute in ("HttpOnly", "Secure", "SameSite=Lax", "Path=/ui", "Max-Age=4"):
        assert attribute in session.set_cookie, session.set_cookie
    unredeemed = f"{session.cookie.split('=')[0]}={link().split('#')[1]}"
    for path in ("", "topology", "changes", "services", "unknown"):
        for headers in ({}, {"Cookie": unredeemed}):
            response = send("GET", f"{ENDPOINT}/ui/{path}", headers=headers)
            assert response.status == 401, (path, headers)
            assert "default-src 'none'" in response.headers["Content-Security-Policy"]
    assert session.get().headers["Cache-Control"] == "no-store"
    for query in ("page=-1", "page=99999999999999999999", "zones=0&scale=%ff", "cluster=%00", "service=%3Cb%3E", "q=%"):
        assert session.get(f"topology?{query}").status in (200, 400), query


def posts_need_origin_and_token(session):
    token, other_port = session.csrf_token(), MASTERS[1]
    for form, headers in [
        ({}, None),
        ({"csrf": Session(link()).csrf_token()}, None),
        ({"csrf": token}, {}),
        ({"csrf": token}, {"Origin": other_port}),
        ({"csrf": token}, {"Origin": ENDPOINT, "Sec-Fetch-Site": "same-site"}),
    ]:
        assert session.post("sign-out", form, headers).status == 403, (form, headers)
    assert session.get("sign-out").status == 405
    assert session.post("sign-out", {"csrf": token}).status == 303
    wait_for_end(session)


def user_keeps_its_permissions_until_its_key_is_disabled():
    assert request_link(user("outsider", "ecs:ListClusters")).status == 403
    credentials = user("viewer", "barque:GetSigninToken", "ecs:ListClusters")
    session, unused = Session(link(credentials)), link(credentials)
    overview = session.text()
    assert "/ui/topology?cluster=default" in overview and "perform: barque:GetStatus" in overview
    assert DEV["masters"][1]["name"] not in overview
    assert session.get("topology").status == 403
    changes = session.get("changes")
    assert changes.readline() == b"data: change\n"
    iam.update_access_key(UserName="viewer", AccessKeyId=credentials.access_key, Status="Inactive")
    changes.read()
    wait_for_end(session)
    assert redeem(unused).status == 401


def session_does_not_outlive_its_role_session():
    account = boto3.client("sts").get_caller_identity()["Account"]
    policy = lambda **statement: json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})
    trust = policy(Action="sts:AssumeRole", Principal={"AWS": f"arn:aws:iam::{account}:root"})
    arn = iam.create_role(RoleName="on-call", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.put_role_policy(RoleName="on-call", PolicyName="all", PolicyDocument=policy(Action="*", Resource="*"))
    keys = user("engineer", "sts:AssumeRole")
    sts = boto3.client("sts", aws_access_key_id=keys.access_key, aws_secret_access_key=keys.secret_key)
    issued = sts.assume_role(RoleArn=arn, RoleSessionName="ann", DurationSeconds=900)["Credentials"]
    session = Session(link(Credentials(issued["AccessKeyId"], issued["SecretAccessKey"], issued["SessionToken"])))
    assert 0 < int(re.search(r"Max-Age=(\d+)", session.set_cookie)[1]) <= 900
    assert "on-call/ann" in session.text()
    iam.delete_role_policy(RoleName="on-call", PolicyName="all")
    iam.delete_role(RoleName="on-call")
    wait_for_end(session)


def session_ends_with_its_certificate():
    identity, authority = DEV_FILE.with_name("bob.pem"), next(DEV_FILE.parent.rglob("authority.pem"))
    user("bob", "*")
    identity.write_text(barque("authority", "operator", "bob", "--authority", authority))
    session = Session(barque("console", identity=identity))
    assert "user/bob" in session.text()
    barque("authority", "revoke", "operator/bob")
    wait_for_end(session)


first = Session(DEV_LINK)
link_works_once_across_masters()
pages_need_a_session(first)
posts_need_origin_and_token(first)
user_keeps_its_permissions_until_its_key_is_disabled()
session_does_not_outlive_its_role_session()
session_ends_with_its_certificate()
for log in DEV_FILE.with_name("logs").glob("master*"):
    assert not any(secret in log.read_text() for secret in (DEV_LINK.split("#")[1], first.cookie.split("=")[1]))
