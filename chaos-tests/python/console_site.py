"""Uses the console after the steps of `first_hour.rs`. Arguments: the masters' URLs, separated by commas, and an agent's address."""

import contextlib
import html
import re
import sys
import urllib.request

import boto3
from console_client import Form, Session, link
from ecs_client import service, until

PAGES = {
    "services/default/web": ["of web:2 failed", "exit code 3", "no database", 'href="http://'],
    "services/default/web?tab=logs": ["no database"],
    "instances/default/agent-1": ["CPU used"],
    "volumes/default/db": ["master-1", "master-3"],
    "drills": ["stop-task", "Passed"],
}

session = Session(link())
for master in sys.argv[1].split(","):
    for path, texts in PAGES.items():
        read = lambda: session.get(path, master).read().decode()
        for text in texts:
            until(f"{master}/ui/{path} shows {text}", lambda: text in read())


def fetch():
    with contextlib.suppress(OSError), urllib.request.urlopen(f"http://{sys.argv[2]}:8081/", timeout=3) as response:
        return response.read().decode().strip()


command = "'trap exit TERM; echo $WORD >index.html; httpd -f -p 8080 & wait'"
Form("services/create").apply(name="site", image="shell:1", command=command, environment="WORD=one", ports="8080", listener="8081")
until("the new service responds", lambda: fetch() == "one")

outdated = Form("services/default/site/edit")
Form("services/default/site/edit").apply(environment="WORD=two")
outdated.post(environment="WORD=three")
assert outdated.status == 409, outdated.page
until("the edited service responds", lambda: fetch() == "two")

path = "actions/delete-service?cluster=default&service=site"
hidden = re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', session.text(path))
response = session.post(path, {name: html.unescape(value) for name, value in hidden})
assert response.status == 303, response.read()
assert service("site")["status"] != "ACTIVE"
assert [each["LoadBalancerName"] for each in boto3.client("elbv2").describe_load_balancers()["LoadBalancers"]] == ["web"]
