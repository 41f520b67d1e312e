"""Runs one task exactly once and prints its status until it stops, even if masters fail in between.

Usage: run_task.py TASK_DEFINITION
"""

import sys

from barque import Client, Mirror, api


def main(task_definition):
    client = Client.from_env()
    run = client.call(api.RunTaskRequest(task_definition=task_definition))
    if not run.tasks:
        sys.exit(f"failed to place the task: {run.failures}")

    mirror = Mirror(client, "default", ["task"])
    printed = None
    while printed != "STOPPED":
        mirror.changed()
        task = mirror.tasks[run.tasks[0].task.id]
        if task.last_status != printed:
            print(task.id, task.last_status, flush=True)
            printed = task.last_status


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
