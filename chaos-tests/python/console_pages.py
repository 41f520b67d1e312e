"""Browser tests of the console's resource pages and actions.

    console_pages.py SCENARIO LOAD_BALANCER_PORT
"""

import json
import subprocess
import sys
import time
from urllib.parse import quote

import boto3
from console_browser import DESKTOP, PHONE, Browser
from console_client import Session, link, user
from console_seed import HOSTILE, role, seed
from ecs_client import ecs, register, service, tasks, until
from selenium.webdriver.common.keys import Keys

logs, cloudwatch, autoscaling = (boto3.client(name) for name in ("logs", "cloudwatch", "autoscaling"))


def short(arn):
    return arn.rsplit("/", 1)[-1]


def type_into(browser, selector, text):
    browser.find(selector).send_keys(Keys.CONTROL, "a", Keys.NULL, text or Keys.DELETE)


def wait_for_rows(browser, count):
    browser.until(f"the table has {count} rows", lambda: browser.count("main tbody tr") == count)


def is_steady(name):
    return [each["rolloutState"] for each in service(name)["deployments"]] == ["COMPLETED"]


def stopped_task(family):
    arns = lambda: ecs.list_tasks(family=family, desiredStatus="STOPPED")["taskArns"]
    return short(until(f"a task of {family} stops", arns)[0])


def arguments(command):
    """Returns the words into which a shell splits a command."""
    output = subprocess.check_output(["sh", "-c", f"aws() {{ printf '%s\\0' \"$@\"; }}; {command}"], text=True)
    return output.split("\0")[:-1]


def create_group(name):
    boto3.client("ec2").create_launch_template(LaunchTemplateName="spare", LaunchTemplateData={"InstanceType": "t3.small"})
    autoscaling.create_auto_scaling_group(
        AutoScalingGroupName=name,
        LaunchTemplate={"LaunchTemplateName": "spare"},
        MinSize=0,
        MaxSize=3,
        AvailabilityZones=[f"{ecs.meta.region_name}a"],
        Tags=[{"Key": "note", "Value": HOSTILE}],
    )
    autoscaling.suspend_processes(AutoScalingGroupName=name, ScalingProcesses=["Launch"])


def create_other_load_balancers(port):
    elb, subnet = boto3.client("elbv2"), boto3.client("ec2").describe_subnets()["Subnets"][0]
    listener = {"Protocol": "HTTP", "LoadBalancerPort": port, "InstancePort": 8080}
    boto3.client("elb").create_load_balancer(LoadBalancerName="legacy", Listeners=[listener], Subnets=[subnet["SubnetId"]])
    (balancer,) = elb.create_load_balancer(Name="database", Type="network", Subnets=[subnet["SubnetId"]])["LoadBalancers"]
    (group,) = elb.create_target_group(Name="postgres", Protocol="TCP", Port=5432, VpcId=subnet["VpcId"])["TargetGroups"]
    forward = {"Type": "forward", "TargetGroupArn": group["TargetGroupArn"]}
    elb.create_listener(LoadBalancerArn=balancer["LoadBalancerArn"], Protocol="TCP", Port=port + 1, DefaultActions=[forward])


def every_page():
    """Each page shows its data without an error, also at a phone's width. Before seeding, lists are empty."""
    with Browser() as browser:
        for path in ("services", "tasks", "task-definitions", "load-balancers", "alarms", "secrets", "eks-clusters"):
            browser.open(path)
            assert browser.text(".empty").startswith("No "), (path, browser.text())
        seed(port=int(sys.argv[2]))
        create_other_load_balancers(int(sys.argv[2]) + 1)
        instance = short(ecs.list_container_instances()["containerInstanceArns"][0])
        expected = {
            "clusters": ["staging"],
            "services": ["checkout:2", "No tasks running"],
            "services/default/storefront": ["storefront-blue", "100%", "CPU utilization", "Scales between 3 and 12"],
            "services/default/search-indexer": ["No instance can accept", "Not enough memory (3)", "agent-1", "256 GiB required"],
            "services/default/worker?tab=scaling": ["minimum capacity was set to 2", "backlog"],
            "services/default/checkout?tab=deployments": ["backend:1.8.2", "backend:1.9.0", "Roll back to this"],
            "services/default/checkout?tab=tasks": ["checkout:2"],
            "services/default/checkout?tab=events": ["has started"],
            "services/default/checkout?tab=placement": ["Eligible"],
            "services/default/checkout?tab=logs": ["/ecs/checkout"],
            "tasks?status=stopped": ["Failed", "inventory:1"],
            f"tasks/default/{stopped_task('inventory')}": ["Stop reason", "exited with code 1", "Created"],
            f"tasks/default/{stopped_task('migrate')}": ["applied 3 migrations"],
            "instances": ["agent-3"],
            f"instances/default/{instance}": ["Memory reserved", "ecs.availability-zone"],
            "task-definitions": ["storefront:2"],
            "task-definitions/storefront": ["storefront:2.13.0"],
            "task-definitions/storefront/2": ["LOG_LEVEL=info"],
            "task-definitions/storefront/2?tab=diff": ["2.13.0", "2.14.1"],
            "task-definitions/storefront/2?tab=json": ["containerDefinitions"],
            "load-balancers": ["shop", "legacy"],
            "load-balancers/classic/legacy": ["No targets", "→ 8080"],
            "load-balancers/database": ["Flows per minute", "Forward to postgres"],
            "load-balancers/shop": ["Forward to storefront-blue", "Respond with 404"],
            "auto-scaling-groups": ["batch"],
            "auto-scaling-groups/batch": ["$Latest"],
            "repositories": ["shop/backend"],
            "repositories/shop%2Fstorefront": ["2.15.0"],
            "schedules": ["rate(6 hours)"],
            "schedules/default/nightly-report": ["migrate:1", "shop-scheduler"],
            "alarms": ["orders-backlog"],
            "alarms/orders-backlog": ["Threshold 200", "Scaling policy backlog"],
            "log-groups": ["90 days"],
            "log-groups/%2Fecs%2Fjobs": ["applied 3 migrations"],
            "roles": ["ecs-tasks.amazonaws.com"],
            "roles/shop-execution": ["sts:AssumeRole", "ecr:*"],
            "secrets": ["shop/database"],
            "secrets/shop%2Fdatabase": ["AWSPREVIOUS"],
            "audit?q=createsecret": ["shop/session-key"],
        }
        for path, texts in expected.items():
            browser.open(path)
            for text in texts:
                browser.wait_for(text)
            assert "The request failed" not in browser.text() and "Not found" not in browser.text(), browser.text()
            assert "secret-value" not in browser.driver.page_source, path
            browser.resize(*PHONE)
            assert not browser.overflows(), path
            browser.resize(*DESKTOP)
        browser.open("alarms/orders-backlog")
        assert browser.count(".chart rect") >= 55, "the chart has a point for each minute"


def lists():
    """Filters and pages are in the URL, and cover more than one page of the API."""
    for number in range(120):
        logs.create_log_group(logGroupName=f"/app/{number:03}")
    for name, count in (("many", 110), ("few", 2)):
        ecs.create_service(serviceName=name, taskDefinition=register(name, ["serve"], cpu=1, memory=6), desiredCount=count)
    until("all tasks run", lambda: is_steady("many") and is_steady("few"))
    with Browser() as browser:
        browser.open("log-groups")
        browser.click("Next")
        browser.wait_for("51–100 of 120")
        type_into(browser, "input[name=q]", "/app/11")
        wait_for_rows(browser, 10)
        browser.driver.refresh()
        assert browser.count("main tbody tr") == 10 and "/app/119" in browser.text()

        browser.open("tasks")
        wait_for_rows(browser, 100)
        browser.click("Next")
        wait_for_rows(browser, 12)
        task = short(tasks(serviceName="few")[0]["taskArn"])
        for query, count in (("few", 2), (task[:12], 1), ("no such name", 0)):
            type_into(browser, "input[name=q]", query)
            wait_for_rows(browser, count)

        browser.open("instances?q=agent-2")
        assert browser.count("main tbody tr") == 1
        browser.open("audit?q=CreateLogGroup")
        assert "/app/119" in browser.text("tbody tr:first-child") and "/app/069" not in browser.text()
        browser.click("Next")
        browser.wait_for("/app/069", "tbody tr:first-child")

    session = Session(link())
    for path in ("services/default/none", "alarms/none", "roles/none", "log-groups/none", "actions/none"):
        assert session.get(path).status == 404, path
    for query in ("page=-1&token=%00&batch=x", "page=99999999999999999999&q=%FF&cluster=%27&status=x&range=x&lines=0"):
        for path in ("tasks", "instances", "audit", "log-groups", "task-definitions/many", f"tasks/default/{task}"):
            assert session.get(f"{path}?{query}").status < 500, (path, query)


def confirm(browser, command):
    """Checks the command on a confirmation page, and runs the action."""
    browser.until(f"the command is {command}", lambda: browser.text("#preview pre") == command)
    browser.find("#confirm").click()
    browser.until("the action has run", lambda: "/actions/" not in browser.driver.current_url)


def service_actions():
    first = register("web", ["serve"])
    ecs.create_service(serviceName="web", taskDefinition=first, desiredCount=1)
    until("the service is steady", lambda: is_steady("web"))
    update = "aws ecs update-service --cluster default --service web"
    with Browser() as browser:
        browser.open("services/default/web")
        browser.click("Roll back")
        browser.wait_for("no earlier successful deployment")

        browser.open("services/default/web")
        browser.click("Scale")
        browser.wait_for("Scale web", "h1")
        type_into(browser, "input[name=count]", "3")
        browser.wait_for("starts 2 tasks")
        assert service("web")["desiredCount"] == 1
        confirm(browser, f"{update} --desired-count 3")
        assert service("web")["desiredCount"] == 3

        before = service("web")["deployments"][0]["id"]
        browser.click("Redeploy")
        confirm(browser, f"{update} --force-new-deployment")
        assert service("web")["deployments"][0]["id"] != before

        # A form that was loaded before another deployment started does nothing.
        browser.click("Redeploy")
        browser.wait_for("Redeploy web", "h1")
        latest = ecs.update_service(service="web", taskDefinition=register("web", ["serve", "v2"]))["service"]
        browser.find("#confirm").click()
        browser.wait_for("nothing was done")
        assert service("web")["deployments"][0]["id"] == latest["deployments"][0]["id"]

        until("the service is steady", lambda: is_steady("web"))
        browser.open("services/default/web")
        browser.click("Roll back")
        browser.wait_for('"v2"', ".diff .removed")
        confirm(browser, f"{update} --task-definition web:1")
        assert service("web")["taskDefinition"] == first
        until("the service is steady", lambda: is_steady("web"))

        hooks = [{"targetType": "PAUSE", "lifecycleStages": ["POST_SCALE_UP"]}]
        staged = {"strategy": "BLUE_GREEN", "bakeTimeInMinutes": 0, "lifecycleHooks": hooks}
        for button, operation, definition in (("Roll back", "stop", "web:1"), ("Continue", "continue", "web:2")):
            ecs.update_service(service="web", taskDefinition="web:2", deploymentConfiguration=staged)
            browser.wait_for("The deployment is paused")
            assert "Start new tasks" in browser.text(".steps .current") and browser.count(".revision") == 2
            browser.click(button)
            browser.wait_for(f"aws ecs {operation}-service-deployment", "#preview pre")
            confirm(browser, browser.text("#preview pre"))
            until("the deployment ends", lambda: is_steady("web"))
            assert short(service("web")["taskDefinition"]) == definition


def capacity_actions():
    (task,) = ecs.run_task(taskDefinition=register("job", ["serve"]))["tasks"]
    task_id, instance = short(task["taskArn"]), short(task["containerInstanceArn"])
    described = lambda: ecs.describe_tasks(tasks=[task_id])["tasks"][0]
    status = lambda: ecs.describe_container_instances(containerInstances=[instance])["containerInstances"][0]["status"]
    group = "night batch"
    create_group(group)

    with Browser(user("reader", "barque:GetSigninToken", "ecs:Describe*", "ecs:List*")) as browser:
        browser.open(f"tasks/default/{task_id}")
        assert "job:1" in browser.text() and "Access denied" in browser.text(".logs")
        browser.click("Stop")
        browser.click("Stop task")
        browser.wait_for("Access denied")
        assert described()["desiredStatus"] == "RUNNING"

    with Browser() as browser:
        browser.open(f"instances/default/{instance}")
        for button, expected in (("Drain", "DRAINING"), ("Activate", "ACTIVE")):
            browser.click(button)
            browser.wait_for(f"{button} agent-", "h1")
            assert status() != expected
            options = f"--cluster default --container-instances {instance} --status {expected}"
            confirm(browser, f"aws ecs update-container-instances-state {options}")
            assert status() == expected

        browser.open(f"tasks/default/{task_id}")
        browser.click("Stop")
        browser.wait_for("Stop task", "h1")
        type_into(browser, "input[name=reason]", HOSTILE)
        expected = ["ecs", "stop-task", "--cluster", "default", "--task", task_id, "--reason", HOSTILE]
        browser.until("the command has the reason", lambda: arguments(browser.text("#preview pre")) == expected)
        confirm(browser, browser.text("#preview pre"))
        assert described()["stoppedReason"] == HOSTILE
        browser.wait_for(HOSTILE, ".notice")

        browser.open("auto-scaling-groups")
        browser.click(group)
        browser.click("Scale")
        browser.wait_for("Desired instances")
        type_into(browser, "input[name=count]", "2")
        browser.wait_for("launches 2 instances")
        command = browser.text("#preview pre")
        assert arguments(command)[2:] == ["--auto-scaling-group-name", group, "--desired-capacity", "2"], command
        confirm(browser, command)
        assert autoscaling.describe_auto_scaling_groups()["AutoScalingGroups"][0]["DesiredCapacity"] == 2


def hostile_input():
    """Names, tags and log lines appear as text. Stored logs are followed and searched."""
    definition = register("noisy", ["echo", f"\x1b[31m{HOSTILE}\u202e"], environment=[{"name": "NOTE", "value": HOSTILE}])
    register("noisy", ["serve"])
    task = short(ecs.run_task(taskDefinition=definition)["tasks"][0]["taskArn"])
    alarm = {"Namespace": "Shop", "MetricName": HOSTILE, "Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1}
    cloudwatch.put_metric_alarm(AlarmName=HOSTILE, AlarmDescription=HOSTILE, Threshold=1, ComparisonOperator="LessThanThreshold", **alarm)
    cloudwatch.put_composite_alarm(AlarmName="any", AlarmDescription=HOSTILE, AlarmRule="TRUE")
    role("noisy", "ecs-tasks", HOSTILE, "logs:*")
    create_group("tagged")
    stream = {"logGroupName": "noisy", "logStreamName": "<i>stream"}
    logs.create_log_group(logGroupName="noisy")
    logs.create_log_stream(**stream)
    write = lambda *lines: logs.put_log_events(
        **stream, logEvents=[{"timestamp": int(time.time() * 1000), "message": line} for line in lines]
    )
    write(*(f"line {number}" for number in range(250)), HOSTILE)

    with Browser() as browser:
        paths = ["alarms", f"alarms/{quote(HOSTILE, safe='')}", "alarms/any", "roles", "roles/noisy", "log-groups/noisy"]
        paths += ["auto-scaling-groups/tagged", "task-definitions/noisy/1", f"tasks/default/{task}"]
        for path, text in [*((path, HOSTILE) for path in paths), ("task-definitions/noisy/2?tab=diff", json.dumps(HOSTILE))]:
            browser.open(path)
            browser.wait_for(text)
            assert browser.count("main :is(img, script, i)") == 0 and browser.driver.title != "pwned", path

        browser.open(f"tasks/default/{task}")
        assert browser.text(".log .text") == f"{HOSTILE}\ufffd"
        type_into(browser, "input[name=q]", "<SCRIPT>")
        browser.wait_for("<script>", ".log mark")
        type_into(browser, "input[name=q]", "absent")
        browser.wait_for("No lines match", ".log")

        browser.open("log-groups/noisy")
        write("a new line")
        browser.wait_for("a new line", ".log > div:last-child")
        browser.click("Earlier")
        browser.wait_for("line 0", ".log > div:first-child")
        type_into(browser, "input[name=q]", "line 249")
        browser.until("one line matches", lambda: browser.text(".log .text") == "line 249")


def waiting_task():
    """A task that waits for capacity shows why each instance cannot accept it."""
    scaling = {"status": "ENABLED", "targetCapacity": 100}
    ecs.create_capacity_provider(name="spare", autoScalingGroupProvider={"autoScalingGroupArn": "spare", "managedScaling": scaling})
    ecs.put_cluster_capacity_providers(cluster="default", capacityProviders=["spare"], defaultCapacityProviderStrategy=[])
    (task,) = ecs.run_task(
        taskDefinition=register("job", ["serve"]),
        capacityProviderStrategy=[{"capacityProvider": "spare", "weight": 1}],
        placementConstraints=[{"type": "memberOf", "expression": "attribute:disk == ssd"}],
    )["tasks"]
    page = Session(link()).text(f"tasks/default/{short(task['taskArn'])}")
    assert "waiting for capacity" in page and "No instance can accept" in page, page
    assert all(f">agent-{number}</a>" in page for number in (1, 2, 3)), page


def real_containers():
    """A canary deployment shows its weights and healthy targets, and a running task's log grows."""
    seed(is_real=True, port=int(sys.argv[2]))
    with Browser() as browser:
        browser.open("services/default/storefront")
        browser.until("the traffic is split", lambda: browser.text(".share") == "80%\n20%")
        browser.until("all targets are healthy", lambda: browser.text().count("3 of 3 healthy") == 2)
        assert "At 20%" in browser.text(".steps .current")
        assert browser.text(".target-group header a") == "storefront:2\nstorefront:3"
        browser.open(f"tasks/default/{short(tasks(serviceName='worker')[0]['taskArn'])}")
        lines = browser.count(".log > div")
        browser.until("the log grows", lambda: browser.count(".log > div") > lines)


globals()[sys.argv[1]]()
