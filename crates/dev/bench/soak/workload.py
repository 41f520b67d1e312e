"""The activities of the test. Each method that takes no arguments is one round of an activity."""

import collections
import http.client
import itertools
import secrets
import threading
import time

from installation import AGENTS, IMAGE, MASTERS, REGION, SURVIVOR, ingress_address
from launcher import Failure, spawn, until

# The network mode and the load balancer's port of each service.
SERVICES = {"bridged": ("bridge", 8081), "routed": ("awsvpc", 8082)}
TASKS_PER_SERVICE = 2
LOG_GROUP = "/soak"
REQUESTS_PER_CONNECTION = 10
# Random bytes in each request, and so in its log event. They do not compress, so the logs soon reach their budget.
QUERY_BYTES = 150


class Workload:
    def __init__(self, installation):
        self.installation, self.counts, self.lock = installation, collections.Counter(), threading.Lock()
        self.clients = {(api, master): installation.client(api, master) for api in ["ecs", "logs"] for master in MASTERS}
        self.masters, self.victims = itertools.cycle(MASTERS), itertools.cycle(MASTERS[1:])
        self.routes = itertools.cycle([(ingress_address(agent), port) for agent in AGENTS for _, port in SERVICES.values()])
        self.connection, self.last_query, self.watcher = None, None, None
        self.cluster = self.call("ecs", "describe_clusters")["clusters"][0]["clusterArn"]
        self.call("logs", "create_log_group", logGroupName=LOG_GROUP)
        self.definitions = {service: self.register(service) for service in SERVICES}
        for service, (_, port) in SERVICES.items():
            flags = f"--taskdef {service} --count {TASKS_PER_SERVICE} --publish {port}:80 --wait"
            installation.cli("service", "create", service, *flags.split())
        for _ in range(len(AGENTS) * len(SERVICES)):
            route = next(self.routes)
            until(f"{route} serves requests", lambda: self.get(http.client.HTTPConnection(*route, timeout=30), "/"))

    def count(self, name):
        with self.lock:
            self.counts[name] += 1

    def call(self, api, operation, **arguments):
        """Calls the masters in turn until one succeeds."""

        def attempt():
            self.count("API calls")
            return getattr(self.clients[api, next(self.masters)], operation)(**arguments)

        return until(f"{operation} succeeds", attempt, interval_s=0.2)

    def register(self, service):
        options = {"group": LOG_GROUP, "region": REGION, "stream-prefix": service}
        container = {
            "name": "web",
            "image": IMAGE,
            "memory": 64,
            "cpu": 64,
            "portMappings": [{"containerPort": 80}],
            "logConfiguration": {"logDriver": "awslogs", "options": {f"awslogs-{key}": it for key, it in options.items()}},
        }
        definition = {"family": service, "networkMode": SERVICES[service][0], "containerDefinitions": [container]}
        return self.call("ecs", "register_task_definition", **definition)["taskDefinition"]["taskDefinitionArn"]

    def deploy(self):
        """Replaces all tasks, and waits until the old ones have stopped."""
        old, self.definitions = self.definitions, {service: self.register(service) for service in SERVICES}
        for service, definition in self.definitions.items():
            self.call("ecs", "update_service", service=service, taskDefinition=definition)

        def is_complete():
            services = self.call("ecs", "describe_services", services=list(SERVICES))["services"]
            states = {it["taskDefinition"]: it["rolloutState"] for service in services for it in service["deployments"]}
            return states == dict.fromkeys(self.definitions.values(), "COMPLETED")

        def has_settled():
            counts = self.call("ecs", "describe_clusters")["clusters"][0]
            return (counts["runningTasksCount"], counts["pendingTasksCount"]) == (len(SERVICES) * TASKS_PER_SERVICE, 0)

        until("the deployments complete", is_complete, interval_s=2)
        until("the old tasks stop", has_settled)
        # As on AWS, a revision exists until its owner deletes it.
        for definition in old.values():
            self.call("ecs", "deregister_task_definition", taskDefinition=definition)
            self.call("ecs", "delete_task_definitions", taskDefinitions=[definition])
            self.count("deployments")

    @staticmethod
    def get(connection, path):
        connection.request("GET", path)
        response = connection.getresponse()
        response.read()
        if response.status != 200:
            raise http.client.HTTPException(f"status {response.status}")
        return True

    def send_request(self):
        """Sends one request to a load balancer. It is never retried."""
        if self.connection is None or self.counts["requests"] % REQUESTS_PER_CONNECTION == 0:
            self.connection = http.client.HTTPConnection(*next(self.routes), timeout=60)
        query = secrets.token_hex(QUERY_BYTES)
        self.count("requests")
        try:
            self.get(self.connection, f"/logged?{query}")
            self.last_query = query
        except (OSError, http.client.HTTPException) as error:
            print(f"{time.strftime('%T')} a request to port {self.connection.port} failed: {error!r}", flush=True)
            self.count("failed requests")
            self.connection = None

    def read_logs(self):
        """Finds the log event of the latest request."""
        query = until("a request succeeds", lambda: self.last_query)
        search = {"logGroupName": LOG_GROUP, "filterPattern": query[:32], "startTime": int(time.time() - 120) * 1000}
        until("a request is in the logs", lambda: self.call("logs", "filter_log_events", **search)["events"], interval_s=3)
        self.count("log events read back")

    def read_state(self):
        for status in ["RUNNING", "STOPPED"]:
            if tasks := self.call("ecs", "list_tasks", desiredStatus=status, maxResults=5)["taskArns"]:
                self.call("ecs", "describe_tasks", tasks=tasks)

    def write_tags(self):
        """Commits about 4 KiB, so that the watch history fills and the Raft log is compacted early in the run."""
        tags = [{"key": str(key), "value": secrets.token_hex(128)} for key in range(16)]
        self.call("ecs", "tag_resource", resourceArn=self.cluster, tags=tags)

    def watch(self):
        """Replaces the client that follows events over gRPC. It is killed, so it does not close its stream."""
        if self.watcher:
            self.watcher.kill()
            self.watcher.wait()
        self.watcher = spawn(self.installation.binary, "events", "--follow")
        self.count("watches")

    def kill_leader(self, interval_s):
        """Lets the survivor lead for half of the interval, and then another master, which is killed and restarted."""
        installation, victim = self.installation, next(self.victims)
        installation.transfer_leadership(SURVIVOR)
        time.sleep(interval_s / 2)
        installation.transfer_leadership(victim)
        time.sleep(interval_s / 3)
        installation.transfer_leadership(victim)
        process = installation.processes.pop(victim)
        process.kill()
        if process.wait() != -9:
            raise Failure(f"{victim} exited with status {process.returncode} before it was killed")
        self.count("leader kills")
        time.sleep(min(10, interval_s / 6))
        installation.start(victim)
