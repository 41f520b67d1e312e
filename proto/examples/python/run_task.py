"""Runs one task exactly once and prints its status until it stops, even if masters fail in between.

Usage: run_task.py TASK_DEFINITION
"""

import sys
import uuid

from barque_client import Client, messages, services

CLUSTER = "default"


def follow(client, task_id):
    """Yields the task, and then its value after each change."""
    while True:
        read, index = client.retry(services.TaskServiceStub, "GetTask", messages.GetTaskRequest(cluster=CLUSTER, task=task_id))
        yield read.task.task
        for changes in client.watch(index, CLUSTER):
            yield from (change.task for change in changes if change.task.id == task_id)


def main(task_definition):
    client = Client()
    # With a client token, a repeated call returns the same task instead of starting another one.
    request = messages.RunTaskRequest(cluster=CLUSTER, task_definition=task_definition, client_token=uuid.uuid4().hex)
    run, _ = client.retry(services.TaskServiceStub, "RunTask", request)
    if not run.tasks:
        sys.exit(f"failed to place the task: {run.failures}")
    printed = None
    for task in follow(client, run.tasks[0].task.id):
        if task.last_status != printed:
            print(task.id, task.last_status, flush=True)
            printed = task.last_status
        if task.last_status == "STOPPED":
            print(task.stopped_reason)
            return


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
