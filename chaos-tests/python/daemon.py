"""A daemon service runs one task on each instance. Argument: the current number of instances."""

import sys

from ecs_client import ecs, register, tasks, until

instances = int(sys.argv[1])
if not ecs.list_services()["serviceArns"]:
    register("watcher", ["serve"])
    ecs.create_service(serviceName="watcher", taskDefinition="watcher", schedulingStrategy="DAEMON")


def runs_on_every_instance():
    current = tasks(serviceName="watcher")
    running_on = {task["containerInstanceArn"] for task in current if task["lastStatus"] == "RUNNING"}
    assert len(current) == len({task["containerInstanceArn"] for task in current}), current
    return len(running_on) == instances


until(f"a daemon runs on each of {instances} instances", runs_on_every_instance)
