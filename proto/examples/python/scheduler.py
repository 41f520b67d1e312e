"""A custom scheduler that keeps a number of tasks running and starts each on the instance with the fewest.

Usage: scheduler.py NAME TASK_DEFINITION COUNT
"""

import collections
import sys

import grpc

from barque_client import CALL_TIMEOUT_S, Client, messages, services

CLUSTER = "default"


class Scheduler:
    def __init__(self, name, task_definition, count):
        self.client = Client()
        # The name is the `startedBy` value that marks this scheduler's tasks.
        self.name, self.task_definition, self.count = name, task_definition, count
        # IDs of the instances that accept tasks.
        self.instances = set()
        # The instance of each task that has not been stopped, by task ID.
        self.tasks = {}

    def run(self):
        while True:
            try:
                # The first message of a watch has no changes, so the loop reconciles immediately.
                for changes in self.client.watch(self.list(), CLUSTER):
                    for change in changes:
                        self.apply(change)
                    self.reconcile()
            except grpc.RpcError as error:
                # StartTask is not idempotent. After a failure, only a new list shows whether the task exists.
                self.client.recover(error)

    def pages(self, stub, method, request):
        while True:
            page, index = self.client.retry(stub, method, request)
            yield page, index
            request.page_token = page.next_page_token
            if not request.page_token:
                return

    def list(self):
        """Replaces the cache, and returns the index of the first page, from which a watch misses nothing."""
        request = messages.ListInstancesRequest(cluster=CLUSTER, status="ACTIVE")
        pages = list(self.pages(services.InstanceServiceStub, "ListInstances", request))
        self.instances = {view.instance.id for page, _ in pages for view in page.instances if view.instance.connected}
        request = messages.ListTasksRequest(cluster=CLUSTER, started_by=self.name)
        views = [view for page, _ in self.pages(services.TaskServiceStub, "ListTasks", request) for view in page.tasks]
        self.tasks = {view.task.id: view.task.instance for view in views}
        return pages[0][1]

    def apply(self, change):
        """Updates the cache with the current value of a resource, which is absent if it was deleted."""
        instance, task = change.instance, change.task
        if instance.status == "ACTIVE" and instance.connected:
            self.instances.add(change.id)
        elif task.started_by == self.name and task.desired_status == "RUNNING" and task.last_status != "STOPPED":
            self.tasks[change.id] = task.instance
        elif change.WhichOneof("value") in ("instance", "task", None):
            self.instances.discard(change.id)
            self.tasks.pop(change.id, None)

    def reconcile(self):
        stub = services.TaskServiceStub(self.client.channel())
        candidates = set(self.instances)
        while len(self.tasks) < self.count and candidates:
            load = collections.Counter(self.tasks.values())
            instance = min(sorted(candidates), key=load.__getitem__)
            request = messages.StartTaskRequest(
                cluster=CLUSTER, task_definition=self.task_definition, instances=[instance], started_by=self.name
            )
            # The masters check that the task fits, so a stale cache cannot overcommit an instance.
            started = stub.StartTask(request, timeout=CALL_TIMEOUT_S).tasks
            if started:
                print(f"started {started[0].task.id} on {instance}", flush=True)
                self.tasks[started[0].task.id] = instance
            else:
                candidates.remove(instance)
        while len(self.tasks) > self.count:
            task, _ = self.tasks.popitem()
            print(f"stopping {task}", flush=True)
            stub.StopTask(messages.StopTaskRequest(cluster=CLUSTER, task=task), timeout=CALL_TIMEOUT_S)


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    Scheduler(sys.argv[1], sys.argv[2], int(sys.argv[3])).run()
