"""Measures how long the console takes to render its pages and to show a change, in a large installation.

    cargo xtask bench console [--instances 5000] [--tasks 100000] [--masters 3] [--rounds 20] [--no-browser]

It requires boto3 and, to measure changes in a browser, selenium, chromium and chromedriver. Use a release build.
"""

import argparse
import contextlib
import os
import pathlib
import statistics
import sys
import time

import boto3

from launcher import Launcher, until

ZONES = ["us-east-1a", "us-east-1b", "us-east-1c"]
POPULATE_TIMEOUT_S = 1800
TASKS_PER_SERVICE = 1000
TASK_SIZES = [(64, 128), (128, 256), (128, 1024), (256, 512)]


@contextlib.contextmanager
def installation(options):
    """Starts the masters and one process of simulated instances per zone, and directs AWS clients to the masters."""
    with Launcher() as launcher:
        dev = launcher.dev(options.binary, masters=options.masters, ports_from=options.ports_from, lost_after_ms=60_000)
        for number, zone in enumerate(ZONES):
            instances = len(range(number, options.instances, len(ZONES)))
            launcher.fleet(options.binary, dev["grpc"], f"node-{zone[-1]}", zone, instances)
        os.environ.update(AWS_ENDPOINT_URL=dev["aws"], AWS_DEFAULT_REGION=dev["region"])
        os.environ.update(AWS_ACCESS_KEY_ID=dev["access_key_id"], AWS_SECRET_ACCESS_KEY=dev["secret_access_key"])
        yield


def populate(ecs, options):
    cluster = lambda: ecs.describe_clusters(clusters=["default"])["clusters"][0]
    are_registered = lambda: cluster()["registeredContainerInstancesCount"] == options.instances
    until("all instances are registered", are_registered, timeout_s=POPULATE_TIMEOUT_S)
    for number, first in enumerate(range(0, options.tasks, TASKS_PER_SERVICE)):
        name, (cpu, memory) = f"load-{number}", TASK_SIZES[number % len(TASK_SIZES)]
        container = {"name": "main", "image": "any", "cpu": cpu, "memory": memory}
        ecs.register_task_definition(family=name, containerDefinitions=[container])
        count = min(TASKS_PER_SERVICE, options.tasks - first)
        ecs.create_service(serviceName=name, taskDefinition=name, desiredCount=count)
    until("all tasks run", lambda: cluster()["runningTasksCount"] == options.tasks, timeout_s=POPULATE_TIMEOUT_S)


def report(name, seconds, note=""):
    print(f"{name:<52} {statistics.median(seconds) * 1000:>9.0f} {max(seconds) * 1000:>9.0f}  {note}", flush=True)


def measure_pages(ecs, options):
    from console_client import Session, link

    session = Session(link())
    task = ecs.list_tasks(maxResults=1)["taskArns"][0].split("/")[-1]
    instance = ecs.list_container_instances(maxResults=1)["containerInstanceArns"][0].split("/")[-1]
    paths = ["", "topology", "topology?service=load-0&scale=cpu", "clusters", "services", "services/default/load-0"]
    paths += ["services/default/load-0?tab=placement", "tasks?q=load-0", "audit?q=none"]
    paths += ["tasks", f"tasks/default/{task}", "instances", "instances?q=node-b", f"instances/default/{instance}"]
    for path in [*paths, "task-definitions", "audit"]:
        seconds = []
        for _ in range(options.rounds):
            started = time.monotonic()
            response = session.get(path)
            size = len(response.read())
            seconds.append(time.monotonic() - started)
            assert response.status == 200, (path, response.status)
        report(f"/ui/{path}"[:50], seconds, f"{size // 1024} KiB")


def measure_changes(ecs, options):
    """Measures from the start of a call that drains or activates an instance until the topology shows it."""
    from console_browser import Browser

    with Browser() as browser:
        browser.open("topology")
        selector = "#" + browser.find(".instance").get_attribute("id")
        seconds = []
        for status in ["DRAINING", "ACTIVE"] * options.rounds:
            started = time.monotonic()
            ecs.update_container_instances_state(containerInstances=[selector.split("-")[1]], status=status)
            is_shown = lambda: bool(browser.count(f"{selector} .badge")) == (status == "DRAINING")
            until("the page shows the change", is_shown, interval_s=0.02, timeout_s=60)
            seconds.append(time.monotonic() - started)
        report("a change appears in the browser", seconds)
        if options.screenshot:
            browser.screenshot(options.screenshot)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="built by xtask, unless you pass --barque PATH")
    for name, default in {"instances": 5000, "tasks": 100_000, "masters": 3, "rounds": 20, "ports-from": 27010}.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    parser.add_argument("--no-browser", action="store_true")
    parser.add_argument("--screenshot", metavar="PNG", help="save the topology page")
    options = parser.parse_args()
    # The console's clients read the endpoint when they are imported.
    sys.path.append(str(pathlib.Path(__file__).resolve().parents[3] / "chaos-tests/python"))
    with installation(options):
        ecs = boto3.client("ecs")
        populate(ecs, options)
        print(f"{options.instances} instances, {options.tasks} tasks\n{'':<52} median ms    max ms")
        measure_pages(ecs, options)
        if not options.no_browser:
            measure_changes(ecs, options)


main()
