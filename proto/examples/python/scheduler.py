"""A custom scheduler that keeps a number of tasks running and starts each on the instance with the fewest.

Usage: scheduler.py NAME TASK_DEFINITION COUNT
"""

import collections
import sys

from barque import Client, Mirror, api


def main(name, task_definition, count):
    client = Client.from_env()
    mirror = Mirror(client, "default", ["container-instance", "task"])

    def start_on(instance):
        # The masters refuse an instance that is full, draining or disconnected.
        return client.call(api.StartTaskRequest(task_definition=task_definition, instances=[instance], started_by=name)).tasks

    while True:
        # The copy must include the previous action, or the scheduler would repeat it.
        mirror.sync()
        own = [task for task in mirror.tasks.values() if task.started_by == name and task.desired_status == "RUNNING"]
        print("tasks:", *sorted(f"{task.id}@{task.version}" for task in own), flush=True)

        load = collections.Counter(task.instance for task in own)
        instances = sorted(mirror.instances, key=load.__getitem__)
        if len(own) > count:
            client.call(api.StopTaskRequest(task=own[count].id))
        elif len(own) == count or not any(map(start_on, instances)):
            mirror.changed()


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]))
