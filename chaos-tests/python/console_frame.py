"""Browser tests of the console's overview, topology, live updates and security.

    console_frame.py SCENARIO DEV_JSON
"""

import json
import os
import pathlib
import signal
import sys

import boto3
from console_browser import PHONE, Browser
from console_client import user
from ecs_client import ecs, register
from selenium.webdriver.common.keys import Keys

HOSTILE = "<img src=x onerror=alert(1)></td><script>alert(1)</script>'\"&amp;"


def masters():
    return {master["name"]: master for master in json.loads(pathlib.Path(sys.argv[2]).read_text())["masters"]}


def deploy(browser):
    browser.open("topology")
    browser.run("window.isSameDocument = true")
    for name, memory in (("web", 64), ("worker", 128)):
        ecs.create_service(serviceName=name, taskDefinition=register(name, ["sleep"], memory=memory), desiredCount=3)
    browser.until("six tasks are drawn", lambda: browser.count(".task.running") == 6)


def topology():
    with Browser() as browser:
        browser.until("the overview lists loops", lambda: "last success" in browser.text().lower())
        deploy(browser)
        script = "return [...document.querySelectorAll('.task rect')].map(e => e.width.baseVal.valueInSpecifiedUnits)"
        ratio = lambda: max(widths := browser.run(script)) / min(widths)
        assert abs(ratio() - 2) < 0.1
        browser.find("select[name=scale]").send_keys("CPU")
        browser.until("the tasks have one size", lambda: ratio() == 1)
        assert "scale=cpu" in browser.driver.current_url

        arn = ecs.list_container_instances()["containerInstanceArns"][0]
        instance = f"#instance-{arn.split('/')[-1]}"
        assert browser.count(f"{instance} .task") > 0
        ecs.update_container_instances_state(containerInstances=[arn], status="DRAINING")
        browser.wait_for("Draining", instance)
        is_drained = lambda: browser.count(f"{instance} .task") == 0 and browser.count(".task.running") == 6
        browser.until("the tasks have moved", is_drained)
        assert browser.run("return window.isSameDocument"), "the page was reloaded"
        browser.click("1 draining")
        browser.until("only that instance is drawn", lambda: browser.count(".instance") == browser.count(instance) == 1)


def keyboard_and_themes():
    with Browser() as browser:
        browser.press(Keys.TAB)
        assert browser.text(":focus") == "Skip to content"
        browser.press("g", "m")
        browser.wait_for("Topology", "h1")
        browser.press("j", "j")
        name = browser.text(":focus")
        browser.press("/", name)
        browser.until("the filter applies", lambda: browser.text(".instance a") == name)
        assert browser.run("return document.activeElement.value") == name, "the update took the focus"
        browser.driver.refresh()
        assert browser.text(".instance a") == name
        browser.press("?")
        assert "Keyboard shortcuts" in browser.text("dialog")
        browser.press(Keys.ESCAPE, "p")
        browser.wait_for("Paused", "#live")

        background = lambda: browser.run("return getComputedStyle(document.body).backgroundColor")
        browser.prefer("light")
        light = background()
        browser.prefer("dark")
        assert background() != light
        browser.find("#theme").click()
        browser.driver.refresh()
        assert background() == light, "the choice overrides the system's"

        browser.resize(*PHONE)
        for path in ("", "topology"):
            browser.open(path)
            assert not browser.overflows() and not browser.text("#navigation")
        browser.find("#menu").click()
        assert "Services" in browser.text("#navigation")


def security():
    cloudwatch, name = boto3.client("cloudwatch"), HOSTILE + "x" * 150
    metric = {"Namespace": "Shop", "MetricName": "Errors", "Statistic": "Sum", "Period": 3600, "EvaluationPeriods": 1}
    rule = {"Threshold": 1, "ComparisonOperator": "GreaterThanThreshold", "TreatMissingData": "breaching"}
    cloudwatch.put_metric_alarm(AlarmName=name, **metric, **rule)
    cloudwatch.set_alarm_state(AlarmName=name, StateValue="ALARM", StateReason=HOSTILE)
    credentials = user("viewer", "barque:GetSigninToken", "cloudwatch:DescribeAlarms")
    with Browser(credentials) as browser:
        assert "#" not in browser.driver.current_url and browser.run("return document.cookie") == ""
        browser.wait_for(name)
        assert "Access denied" in browser.text() and browser.count("main img, main script") == 0
        browser.resize(*PHONE)
        assert not browser.overflows()
        browser.open("topology")
        browser.find("[name=q]").send_keys(HOSTILE)
        browser.driver.refresh()
        assert browser.find("[name=q]").get_attribute("value") == HOSTILE
        assert not browser.errors()

        browser.run("const image = new Image(); image.setAttribute('style', 'color: red'); image.src = '//127.0.0.2/x'")
        browser.until("the policy blocks the markup", lambda: "Content Security Policy" in str(browser.errors()))
        assert browser.run("try { document.body.innerHTML = '<b>'; } catch { return true; }")

        browser.open("")
        boto3.client("iam").update_access_key(UserName="viewer", AccessKeyId=credentials.access_key, Status="Inactive")
        browser.wait_for("Your session has ended")
        browser.driver.get(browser.link)
        browser.wait_for("already been used")
        browser.errors()


def failover():
    """Runs on three masters that are not restarted."""
    with Browser() as browser:
        leader = lambda: browser.text(".master:has(.leader) strong")
        first = browser.until("there is a leader", leader)
        others = [name for name in masters() if name != first]

        # The page's own master is the leader, and dies.
        browser.endpoint = f"http://{masters()[first]['aws'].split('//')[-1]}"
        browser.open("topology?scale=cpu")
        browser.wait_for("Live", "#live")
        os.kill(masters()[first]["pid"], signal.SIGKILL)
        browser.wait_for(f"Lost the connection to {first}", "#lost")
        browser.until("another master serves the page", lambda: browser.endpoint not in browser.driver.current_url)
        browser.until("another master leads", lambda: leader() in others)
        browser.wait_for(first, ".master:has(.bad)")
        assert browser.driver.current_url.endswith("/ui/topology?scale=cpu")

        # The quorum is lost, and then the last master freezes.
        (own,) = (name for name in others if name in browser.text("#navigation footer"))
        own, other = masters()[own]["pid"], masters()[next(name for name in others if name != own)]["pid"]
        try:
            os.kill(other, signal.SIGSTOP)
            browser.wait_for("cannot reach a quorum", "#quorum")
            assert browser.count(".instance") == 3
            os.kill(own, signal.SIGSTOP)
            browser.wait_for("Offline", "#live")
            os.kill(own, signal.SIGCONT)
            browser.wait_for("Live", "#live")
        finally:
            for pid in (own, other):
                os.kill(pid, signal.SIGCONT)
        browser.until("the page has recovered", lambda: leader() and not browser.text("#lost, #quorum .notice"))


globals()[sys.argv[1]]()
