"""Measures how long the console takes to render its pages and to show a change, in a large installation.

    python3 console.py BARQUE [--instances 5000] [--tasks 100000] [--masters 3] [--rounds 20] [--no-browser]

It requires boto3 and, to measure changes in a browser, selenium, chromium and chromedriver. Use a release build.
"""

import argparse
import contextlib
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

import boto3

ZONES = ["us-east-1a", "us-east-1b", "us-east-1c"]
TASKS_PER_SERVICE = 1000
TASK_SIZES = [(64, 128), (128, 256), (128, 1024), (256, 512)]


def wait(condition, interval_s=0.5, timeout_s=1800):
    deadline = time.monotonic() + timeout_s
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(interval_s)


@contextlib.contextmanager
def installation(options):
    """Starts the masters and one process of simulated instances per zone, and directs AWS clients to the masters."""
    with tempfile.TemporaryDirectory() as scratch, contextlib.ExitStack() as stack:

        def start(*arguments):
            process = subprocess.Popen([options.binary, *arguments], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            stack.enter_context(process)
            stack.callback(process.terminate)
            return process

        dev_file = pathlib.Path(scratch, "barque/dev.json")
        arguments = f"dev --agents 0 --runtime sim --masters {options.masters} --ports-from {options.ports_from}"
        process = start(*arguments.split(), "--lost-after-ms", "60000", "--data-dir", dev_file.parent)
        wait(lambda: dev_file.exists() or process.poll() is not None)
        dev = json.loads(dev_file.read_text())
        for number, zone in enumerate(ZONES):
            settings = {
                "name": f"node-{zone[-1]}",
                "zone": zone,
                "masters": [address.removeprefix("http://") for address in dev["grpc"]],
                "data_dir": f"{scratch}/{zone}",
                "runtime": "sim",
                "instances": len(range(number, options.instances, len(ZONES))),
                "cpu_units": 4096,
                "memory_mib": 16384,
            }
            config = pathlib.Path(scratch, f"{zone}.toml")
            config.write_text("".join(f"{name} = {json.dumps(value)}\n" for name, value in settings.items()))
            start("agent", "--config", config)
        os.environ.update(AWS_ENDPOINT_URL=dev["aws"], AWS_DEFAULT_REGION=dev["region"])
        os.environ.update(AWS_ACCESS_KEY_ID=dev["access_key_id"], AWS_SECRET_ACCESS_KEY=dev["secret_access_key"])
        yield


def populate(ecs, options):
    cluster = lambda: ecs.describe_clusters(clusters=["default"])["clusters"][0]
    wait(lambda: cluster()["registeredContainerInstancesCount"] == options.instances)
    for number, first in enumerate(range(0, options.tasks, TASKS_PER_SERVICE)):
        name, (cpu, memory) = f"load-{number}", TASK_SIZES[number % len(TASK_SIZES)]
        container = {"name": "main", "image": "any", "cpu": cpu, "memory": memory}
        ecs.register_task_definition(family=name, containerDefinitions=[container])
        count = min(TASKS_PER_SERVICE, options.tasks - first)
        ecs.create_service(serviceName=name, taskDefinition=name, desiredCount=count)
    wait(lambda: cluster()["runningTasksCount"] == options.tasks)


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
            wait(lambda: bool(browser.count(f"{selector} .badge")) == (status == "DRAINING"), 0.02, 60)
            seconds.append(time.monotonic() - started)
        report("a change appears in the browser", seconds)
        if options.screenshot:
            browser.screenshot(options.screenshot)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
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
