"""Browser tests of daily work in the console: editing services, diagnosing failures, volumes, certificates and drills.

    console_workflows.py SCENARIO LOAD_BALANCER_PORT BARQUE DEV_JSON

If BARQUE_TEST_SCREENSHOTS names a directory, the scenarios save their pages there.
"""

import contextlib
import hashlib
import io
import json
import os
import pathlib
import re
import socket
import subprocess
import sys
import tarfile
import urllib.request

import boto3
from console_browser import DESKTOP, PHONE, Browser
from console_client import Form, Session, link, user
from console_seed import HOSTILE, role
from ecs_client import ecs, register, service, tasks, until
from selenium.webdriver.common.keys import Keys

PORT, BARQUE, DEV_FILE = int(sys.argv[2]), sys.argv[3], pathlib.Path(sys.argv[4])
DEV = json.loads(DEV_FILE.read_text())
ROWS = "return [...document.querySelectorAll('main tr')].map(e => e.innerText)"
READER = ("barque:GetSigninToken", "ecs:Describe*", "ecs:List*")
# The permissions that the console's guide lists for a published service.
PUBLISHER = (
    *(f"ecs:{name}" for name in ("RegisterTaskDefinition", "CreateService", "DeleteService")),
    *(f"elasticloadbalancing:{name}" for name in ("Describe*", "CreateLoadBalancer", "CreateTargetGroup", "CreateListener", "AddTags")),
    *(f"elasticloadbalancing:{name}" for name in ("ModifyTargetGroupAttributes", "DeleteLoadBalancer", "DeleteTargetGroup")),
    *(f"ec2:{name}" for name in ("DescribeSubnets", "DescribeSecurityGroups", "CreateSecurityGroup", "CreateTags")),
    *(f"ec2:{name}" for name in ("AuthorizeSecurityGroupIngress", "RevokeSecurityGroupIngress", "DeleteSecurityGroup")),
)


def barque(command, status=0):
    environment = {"BARQUE_ENDPOINT": ",".join(DEV["grpc"])}
    result = subprocess.run([BARQUE, *command.split()], env=environment, capture_output=True, text=True)
    assert result.returncode == status, result.stdout + result.stderr
    return result.stdout


def helper(name, *arguments):
    subprocess.run([sys.executable, pathlib.Path(__file__).with_name(name), *arguments], check=True)


def check(browser, name, *texts):
    """Waits until the page has the texts, and checks its layout on a phone."""
    for text in texts:
        browser.wait_for(text)
    if directory := os.environ.get("BARQUE_TEST_SCREENSHOTS"):
        browser.screenshot(f"{directory}/{name}.png")
    browser.resize(*PHONE)
    assert not browser.overflows(), name
    browser.resize(*DESKTOP)


def visit(browser, path, name, *texts):
    browser.open(path)
    check(browser, name, *texts)
    assert "The request failed" not in browser.text(), browser.text()


def submit(browser, button, **fields):
    """Types into fields, presses a button and waits for the response."""
    for name, text in fields.items():
        browser.find(f"#field-{name}").send_keys(Keys.CONTROL, "a", Keys.NULL, text or Keys.DELETE)
    browser.run("window.isSubmitted = true")
    browser.find(button).click()
    browser.until("the response is shown", lambda: browser.run("return !window.isSubmitted && document.readyState === 'complete'"))


def value(browser, name):
    return browser.find(f"#field-{name}").get_attribute("value")


def marked(browser):
    return browser.run("return [...document.querySelectorAll('[aria-invalid=true]')].map(e => e.name)")


def container(name):
    definition = ecs.describe_task_definition(taskDefinition=service(name)["taskDefinition"])
    return definition["taskDefinition"]["containerDefinitions"][0]


def is_steady(name):
    return [each["rolloutState"] for each in service(name)["deployments"]] == ["COMPLETED"]


def create_service(browser):
    browser.open("services")
    browser.click("Create service")
    browser.wait_for("Create a service", "h1")

    submit(browser, "#review", name="my web", image="story", command="serve", environment=f"A=1\n{HOSTILE[:8]}", ports="80:")
    assert marked(browser) == ["name", "environment", "ports"] and value(browser, "environment") == f"A=1\n{HOSTILE[:8]}"
    check(browser, "create-rejected", "Line 2 does not have the form")

    # Only the API knows that a container needs memory.
    submit(browser, "#review", name="web", environment=f"NOTE={HOSTILE}", ports="8080", memory="")
    submit(browser, "#confirm")
    assert marked(browser) == ["memory"] and value(browser, "command") == "serve", browser.text()

    submit(browser, "#review", memory="32")
    check(browser, "create-review", '"image": "story"')
    assert not ecs.list_services()["serviceArns"] and browser.count("main :is(img, script)") == 0
    submit(browser, "#confirm")
    assert browser.text("h1") == "web" and container("web")["environment"] == [{"name": "NOTE", "value": HOSTILE}]


def edit_service(browser):
    # A change of the service's status is no conflict, and a field that changes after the review needs another.
    browser.click("Edit")
    browser.wait_for("Edit web", "h1")
    submit(browser, "#review", command="serve v2")
    ecs.update_service(service="web", forceNewDeployment=True)
    submit(browser, "#confirm", count="2")
    check(browser, "edit-review", '"v2"', '"desiredCount": 2')
    assert container("web")["command"] == ["serve"]
    submit(browser, "#confirm")
    assert container("web")["command"] == ["serve", "v2"] and service("web")["desiredCount"] == 2

    browser.click("Edit")
    browser.wait_for("Edit web", "h1")
    submit(browser, "#review", memory="48")
    other = register("web", ["serve", "other"], user="postgres")
    ecs.update_service(service="web", taskDefinition=other)
    submit(browser, "#confirm")
    check(browser, "edit-conflict", "nothing was done")
    assert '"other"' in browser.text(".diff .added") and service("web")["taskDefinition"] == other
    assert (value(browser, "command"), value(browser, "memory")) == ("serve other", "48")

    submit(browser, "#review")
    submit(browser, "#confirm")
    assert [container("web")[member] for member in ("command", "memory", "user")] == [["serve", "other"], 48, "postgres"]


def push_empty_image(name):
    layer = bytes(1024)
    rootfs = {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]}
    config = json.dumps({"architecture": "amd64", "os": "linux", "config": {}, "rootfs": rootfs}).encode()
    config_path = hashlib.sha256(config).hexdigest() + ".json"
    manifest = json.dumps([{"Config": config_path, "RepoTags": [name], "Layers": ["layer.tar"]}]).encode()

    path = DEV_FILE.with_name("empty.tar")
    with tarfile.open(path, "w") as archive:
        for member, data in ((config_path, config), ("layer.tar", layer), ("manifest.json", manifest)):
            entry = tarfile.TarInfo(member)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    return barque(f"image push {name} --archive {path}").strip()


def image_and_role(name):
    definition = ecs.describe_task_definition(taskDefinition=service(name)["taskDefinition"])["taskDefinition"]
    return container(name)["image"], definition.get("executionRoleArn", "").split("/")[-1]


def pushed_image():
    """A pushed image gets its full name and an execution role, within the user's permissions."""
    image, iam, path = push_empty_image("mine:1"), boto3.client("iam"), "services/create"
    fields = {"name": "short", "image": "mine:1", "count": "0"}

    form = Form(path)
    form.post(**fields)
    assert image in form.page and "creates the role barque-execution" in form.page, "the review lacks the image or role"
    assert "barque-execution" not in [each["RoleName"] for each in iam.list_roles()["Roles"]]

    denied = Form(path, user("no-create-role", *READER, "ecs:*", "ecr:*", "iam:GetRole"))
    denied.post(**fields)
    denied.post(confirmed=denied.value("confirmed"), **fields)
    assert denied.status == 403 and "iam:CreateRole" in denied.page and denied.value("image") == "mine:1"

    form.confirm(**fields)
    assert image_and_role("short") == (image, "barque-execution")
    assert iam.list_attached_role_policies(RoleName="barque-execution")["AttachedPolicies"]

    Form(path, user("no-registry", *READER, "ecs:*")).apply(**{**fields, "name": "hub"})
    assert image_and_role("hub") == ("mine:1", "")
    Form("services/default/hub/edit").apply(image=image)
    assert image_and_role("hub") == (image, "barque-execution")

    Form(path, user("no-iam", *READER, "ecs:*", "ecr:*")).apply(**{**fields, "name": "profile"})
    assert image_and_role("profile") == (image, "")


def balancer_resources():
    elb, ec2 = boto3.client("elbv2"), boto3.client("ec2")
    names = [each["LoadBalancerName"] for each in elb.describe_load_balancers()["LoadBalancers"]]
    names += [each["TargetGroupName"] for each in elb.describe_target_groups()["TargetGroups"]]
    return names + [each["GroupName"] for each in ec2.describe_security_groups()["SecurityGroups"] if each["GroupName"] != "default"]


def rejected_publication(fields):
    """A creation that lacks a permission leaves nothing behind, wherever it stops."""
    for index, missing in enumerate(("ecs:CreateService", "elasticloadbalancing:CreateListener", "elasticloadbalancing:Describe*")):
        form = Form("services/create", user(f"publisher-{index}", *READER, *(each for each in PUBLISHER if each != missing)))
        form.post(**fields)
        form.post(confirmed=form.value("confirmed"), **fields)
        assert form.status == 403 and missing.rstrip("*") in form.page and form.value("listener") == str(PORT), missing
        assert not balancer_resources(), (missing, balancer_resources())


def published_service():
    """A listener port creates a load balancer, which is deleted with its service."""
    fields = {"name": "shop", "image": "story", "command": "serve", "ports": "53/udp 8080", "listener": str(PORT)}
    rejected_publication(fields)

    with Browser(user("publisher", *READER, *PUBLISHER)) as browser:
        browser.open("services/create")
        submit(browser, "#review", **{**fields, "listener": "http"})
        assert marked(browser) == ["listener"] and value(browser, "listener") == "http"
        submit(browser, "#review", listener=str(PORT), ports="")
        assert marked(browser) == ["ports"]

        submit(browser, "#review", **fields)
        check(browser, "publish-review", "creates the load balancer shop", f'"listenerPort": {PORT}')
        assert not balancer_resources()
        submit(browser, "#confirm")
        assert re.fullmatch(rf"http://shop\S+:{PORT}/", browser.text(".urls a")), browser.text()
        assert balancer_resources() == ["shop", "shop", "barque-lb-shop"]
        assert service("shop")["loadBalancers"][0]["containerPort"] == 8080

        browser.click("Delete")
        check(browser, "delete-published", "The load balancer shop is also deleted", "barque service rm")
        submit(browser, "#confirm")
        assert service("shop")["status"] != "ACTIVE" and not balancer_resources(), browser.text()

    # The CLI and the console recognize each other's load balancers.
    Form("services/create").apply(**{**fields, "name": "db", "count": "0", "listener": f"{PORT}:8080/tcp"})
    assert "network" in barque("lb ls")
    barque("service rm db --force")
    assert not balancer_resources()


def form_for_cli_service(name):
    barque(f"service create {name} --image story --count 0")
    return Form(f"services/default/{name}/edit")


def concurrent_variables():
    form = form_for_cli_service("shared")
    barque("service update shared -e Q=1")
    form.post(environment="Z=1")
    assert (form.status, form.value("environment")) == (409, "Q=1\nZ=1"), form.value("environment")


def large_form():
    form = form_for_cli_service("large")
    form.post(environment="A=" + "x" * 70_000)
    assert len(form.value("environment")) == 70_002 and "Shorten it" in form.page

    form.apply(environment="A=" + "/" * 20_000)
    form = Form(form.path)
    assert len(form.value("environment")) == 20_002
    form.post(environment="x" * (1 << 20))
    assert form.status == 413 and "The form is too large</h1>" in form.page, form.page[:200]

    paste = "arguments[0].value = arguments[1]; arguments[0].dispatchEvent(new Event('input', {bubbles: true}))"
    with Browser() as browser:
        browser.open(form.path)
        submit(browser, "#review", count="2")
        browser.wait_for('"desiredCount": 2')

        # A browser sends each line break as six bytes.
        text = "A=1\n" * 25_000
        browser.run(paste, browser.find("#field-environment"), text)
        browser.find("#field-command").send_keys("serve")
        browser.find("#review").click()
        assert browser.run("return document.activeElement.name") == "environment" and value(browser, "environment") == text
        check(browser, "form-held-back")

        browser.run("document.querySelector('.editor').noValidate = true")
        submit(browser, "#review")
        check(browser, "form-too-large", "larger than 256 KiB, so nothing was done")


def small_memory_limit():
    form_for_cli_service("small").apply(memory="64")
    assert [container("small")[member] for member in ("memory", "memoryReservation")] == [64, 64]


def editor():
    """A service is created, edited and deleted, each after a review."""
    with Browser() as browser:
        create_service(browser)
        edit_service(browser)

    before = service("web")["taskDefinition"]
    with Browser(user("reader", *READER)) as browser:
        browser.open("services/default/web/edit")
        for fields in ({"count": "3"}, {"image": "other"}):
            submit(browser, "#review", **fields)
            submit(browser, "#confirm")
            assert "Access denied" in browser.text() and value(browser, "count") == "3"
        browser.open("actions/delete-service?cluster=default&service=web")
        submit(browser, "#confirm")
        assert "Access denied" in browser.text()
    assert [service("web")[member] for member in ("taskDefinition", "desiredCount", "status")] == [before, 2, "ACTIVE"]

    with Browser() as browser:
        browser.open("services/default/web")
        browser.click("Delete")
        check(browser, "delete", "The service web in the cluster default is deleted")
        assert service("web")["status"] == "ACTIVE"
        submit(browser, "#confirm")
        assert service("web")["status"] != "ACTIVE"

    published_service()
    pushed_image()
    concurrent_variables()
    large_form()
    small_memory_limit()


def occupied_ports(browser):
    """Another load balancer's port is refused, and that of another program is reported."""
    before = balancer_resources()
    browser.open("services/create")
    submit(browser, "#review", name="second", image="story", ports="80", count="0", listener=f"{PORT}/tcp")
    submit(browser, "#confirm")
    assert marked(browser) == ["listener"] and balancer_resources() == before, browser.text()
    check(browser, "publish-rejected")

    with socket.create_server(("127.0.0.1", PORT + 1)):
        submit(browser, "#review", listener=f"{PORT + 1}/tcp")
        submit(browser, "#confirm")
        check(browser, "port-in-use", "The load balancer is not active", "in use")


def failing_deployment():
    """Tasks that start and then exit are failures, and a service without `awslogs` has a log and a URL."""
    register("web", ["serve"], portMappings=[{"containerPort": 8080}])
    barque(f"service create web --taskdef web --count 0 --publish {PORT}:8080")
    ecs.create_service(serviceName="job", taskDefinition=register("job", ["serve"]), desiredCount=2)
    until("the service is steady", lambda: is_steady("job"))
    ecs.update_service(service="job", taskDefinition=register("job", ["echo", HOSTILE]))

    with Browser() as browser:
        browser.open("services/default/job")
        browser.until("the failures are counted", lambda: re.search(r"\d+ tasks of job:2 failed", browser.text(".notice.bad")))
        browser.wait_for(HOSTILE, ".notice.bad .log")
        assert "exit code 0" in browser.text(".notice.bad") and "failing" in browser.text(".heading")
        assert " of 0 running" not in browser.text() and browser.count("main :is(img, script)") == 0

        for path in ("", "services"):
            visit(browser, path, "failing-list", "failing", "tasks failed")
            assert "Healthy" not in browser.text(".heading")
        visit(browser, "tasks?status=all", "failing-tasks", "Essential container")
        assert not any("Essential container" in row and "reserved" in row for row in browser.run(ROWS))
        visit(browser, "services/default/job?tab=logs", "failing-logs")
        browser.wait_for(HOSTILE, ".logs .log")

        browser.open("services/default/web")
        assert re.fullmatch(rf"http://\S+:{PORT}/", browser.text(".urls a")), browser.text()
        assert not browser.count("main .notice.bad")

        occupied_ports(browser)

    session = Session(link(user("reader", *READER)))
    page = session.text("services/default/job")
    assert "of job:2 failed" in page and "pwned" not in page and "Needs barque:GetUsage" in page
    assert all("Access denied" in session.text(path) for path in ("drills", "experiments", "certificates"))
    for path in ("drills/1", "drills/x", "volumes/default/none", "certificates/none", "experiments/none"):
        assert Session(link()).get(path).status in (400, 404), path


def register_shell(family, script, volumes=()):
    """Registers a task definition with neither a `cpu` value nor a log driver."""
    mounts = [{"sourceVolume": name, "containerPath": "/data"} for name in volumes]
    main = {"name": "main", "image": "shell:1", "memory": 64, "command": [f"{{ set +x; }} 2>/dev/null; {script}"], "stopTimeout": 1}
    ecs.register_task_definition(
        family=family,
        containerDefinitions=[{**main, "portMappings": [{"containerPort": 8080}], "mountPoints": mounts}],
        volumes=[{"name": name, "dockerVolumeConfiguration": {"scope": "shared"}} for name in volumes],
    )


def volumes(browser):
    visit(browser, "volumes", "volumes-without-backup", "db-data", "No backup")
    visit(browser, "volumes/default/db-data", "volume-without-backup", "Back up now")
    assert "Restore" not in browser.text()

    (backup,) = re.findall(r'"id": "(.+)"', barque("volume backup db-data -o json"))
    barque("volume schedule db-data --every 6h")
    visit(browser, "volumes", "volumes", "Every 6 h, keeping 7")
    visit(browser, "volumes/default/db-data", "volume", backup, "agent-1", "Restore the latest backup")


def certificates(browser):
    helper("planted_certificate.py", "shop.example.com", "30")
    visit(browser, "certificates", "certificates", "Issued", "in 29 days")
    browser.click("shop.example.com")
    check(browser, "certificate", "Manual (imported)", "RSA")

    # The name has no address, so the attempt fails before it contacts the CA.
    master = DEV_FILE.parent / "masters/master-1.toml"
    barque(f"config set acme.accept_terms=true acme.directory=https://127.0.0.1:1/ --config {master}")
    acm = boto3.client("acm")

    def request():
        with contextlib.suppress(acm.exceptions.InvalidParameterException):
            return acm.request_certificate(DomainName="shop.invalid", ValidationMethod="DNS")

    until("the master has the new settings", request)
    visit(browser, "certificates", "certificates-failing", "Issuance failing")
    browser.click("shop.invalid")
    check(browser, "certificate-failing", "Issuance failing", "The latest attempt failed")


def drills(browser, url):
    visit(browser, "drills", "drills-empty", "No drills")
    barque(f"drill stop-task db --duration 2 --yes --probe {url}?token=secret")
    barque(f"drill stop-task web --all --duration 2 --yes --probe {url} --max-failed-requests 0", status=1)

    visit(browser, "drills", "drills", "Passed", "Failed")
    failed, passed = browser.run("return [...document.querySelectorAll('main tbody a')].map(e => e.pathname.slice(4))")
    visit(browser, passed, "drill-passed", "stop-task began", url)
    assert "secret" not in browser.text() and not browser.count(".timeline .bad")
    visit(browser, failed, "drill-failed", "The drill failed")
    assert browser.count(".timeline .bad") > 0


def experiments(browser):
    fis, arn = boto3.client("fis"), role("chaos", "fis", "Runs experiments", "ecs:*")
    for name, status in (("db", "Completed"), ("absent", "Failed")):
        target = {"resourceType": "aws:ecs:task", "parameters": {"cluster": "default", "service": name}, "selectionMode": "ALL"}
        actions = {
            "settle": {"actionId": "aws:fis:wait", "parameters": {"duration": "PT2S"}},
            "stop": {"actionId": "aws:ecs:stop-task", "targets": {"Tasks": "all"}, "startAfter": ["settle"]},
        }
        template = fis.create_experiment_template(
            description=name, roleArn=arn, stopConditions=[{"source": "none"}], targets={"all": target}, actions=actions
        )
        experiment = fis.start_experiment(experimentTemplateId=template["experimentTemplate"]["id"])["experiment"]["id"]
        browser.open(f"experiments/{experiment}")
        browser.wait_for(status, ".heading")
        check(browser, f"experiment-{status.lower()}", "aws:ecs:stop-task")
        assert browser.count(".timeline rect") == (2 if status == "Completed" else 0)
    visit(browser, "experiments", "experiments", "Completed", "Failed")


def published_site(browser):
    before = balancer_resources()
    command = "'mkdir -p /www; echo site >/www/index.html; httpd -f -p 8080 -h /www'"
    Form("services/create").apply(name="site", image="shell:1", command=command, ports="8080", listener=str(PORT + 1))
    visit(browser, "services/default/site", "service-published", "1 of 1 healthy")
    assert urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{PORT + 1}/").read() == b"site\n"

    browser.click("Delete")
    browser.wait_for("Delete site", "h1")
    submit(browser, "#confirm")
    assert balancer_resources() == before, browser.text()


def real_containers():
    """Default workloads have logs, usage and charts, and the pages of volumes, certificates and drills have data."""
    archive = DEV_FILE.with_name("shell.tar")
    helper("shell_image.py", archive, "shell:1")
    barque(f"image load {archive}")
    barque("volume create agent-1 db-data --persistent")
    busy = "while sleep 1; do head -c 300000 /dev/urandom | md5sum; done"
    register_shell("web", f"mkdir -p /www; echo shop >/www/index.html; httpd -p 8080 -h /www; echo listening; {busy}")
    register_shell("db", "echo rows >>/data/table; sleep 100000", ["db-data"])
    barque("service create db --taskdef db --count 1")
    barque(f"service create web --taskdef web --count 2 --publish {PORT}:8080 --wait")

    with Browser() as browser:
        visit(browser, "services/default/web?tab=logs", "service-logs", "listening")
        url = f"http://127.0.0.1:{PORT}/"
        assert browser.text(".urls a").endswith(f":{PORT}/")
        assert urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url).read() == b"shop\n"
        volumes(browser)

        task = tasks(serviceName="web")[0]
        visit(browser, "instances/default/agent-1", "instance", "CPU used", "By ")
        visit(browser, f"tasks/default/{task['taskArn'].split('/')[-1]}", "task", "64 MiB reserved")
        browser.until("the task's usage is known", lambda: "Unknown" not in browser.text(".facts"))
        for path, text in (("instances", "Memory used"), ("tasks", "vCPU"), ("topology", "small task"), ("services", "Steady")):
            visit(browser, path, path, text)

        browser.open("services/default/web")
        browser.until("the CPU chart has data", lambda: browser.count(".chart:first-child rect"), 240)
        check(browser, "service", "CPU per task", "By 2 tasks")
        visit(browser, "", "overview", "Healthy")
        drills(browser, url)
        experiments(browser)

        register_shell("web", "echo starting; sleep 1; echo 'FATAL: DATABASE_URL is not set' >&2; exit 3")
        until("the service is steady", lambda: is_steady("web"))
        ecs.update_service(service="web", taskDefinition="web")
        visit(browser, "services/default/web", "service-failing", "tasks of web:2 failed", "exit code 3", "DATABASE_URL is not set")
        assert " of 0 running" not in browser.text()
        visit(browser, "services/default/web?tab=logs", "service-logs-failing", "listening")
        visit(browser, "tasks?status=all", "tasks-failing", "Failed")
        for path in ("", "services"):
            visit(browser, path, f"{path or 'overview'}-failing", "Deployment failing")

        browser.open("actions/roll-back?cluster=default&service=web")
        submit(browser, "#confirm")
        check(browser, "service-rolled-back", "rolled back")
        certificates(browser)
        published_site(browser)


globals()[sys.argv[1]]()
