"""Calls the gRPC API from a task whose role may only read tasks. Argument: the task's ID."""

import http.client
import os
import sys

import barque
import grpc
from barque import api

# It would override the context of a CLI in the container.
assert "BARQUE_ENDPOINT" not in os.environ

client = barque.Client.from_env()
mirror = barque.Mirror(client, "default", ["task"])
for _ in range(2):
    mirror.sync()
    assert sys.argv[1] in mirror.tasks, mirror.tasks

try:
    client.call(api.StopTaskRequest(task=sys.argv[1]))
    sys.exit("the task may do more than its role allows")
except barque.Error as error:
    assert error.code == grpc.StatusCode.PERMISSION_DENIED and "assumed-role/client" in str(error), error

# No call may reach a master as the agent's own, with or without a token.
address = os.environ["BARQUE_AGENT_ENDPOINT"].removeprefix("http://")
channel = grpc.insecure_channel(address if ":" in address else f"{address}:80")
for path, metadata in [
    ("/barque.control.v1.TaskService/ListTasks", ()),
    ("/barque.control.v1.TaskService/ListTasks", (("authorization", "Bearer forged"),)),
    ("/barque.control.v1.TaskService/ListTasks", (("authorization", ""),)),
    ("/barque.agent.v1.AgentService/Session", client._metadata()),
    ("/barque.agent.v1.NameService/WatchNames", client._metadata()),
    ("/grpc.health.v1.Health/Watch", ()),
]:
    try:
        channel.unary_unary(path)(b"", timeout=30, metadata=metadata)
        sys.exit(f"{path} was served with {metadata}")
    except grpc.RpcError as error:
        assert error.code() == grpc.StatusCode.UNAUTHENTICATED, (path, error)

# An HTTP/1.1 client can ask a proxy to drop a header.
connection = http.client.HTTPConnection(address, timeout=30)
headers = {"Content-Type": "application/grpc", "Authorization": "Bearer forged", "Connection": "authorization"}
connection.request("POST", "/barque.control.v1.TaskService/ListTasks", bytes(5), headers)
response = connection.getresponse()
assert response.getheader("grpc-status") == "16", response.getheaders()

# A health check that announces a large message, and never sends it, holds nothing on the master.
connection = http.client.HTTPConnection(address, timeout=30)
headers = {"Content-Type": "application/grpc", "Content-Length": "1000005"}
connection.request("POST", "/grpc.health.v1.Health/Check", bytes(1) + (1_000_000).to_bytes(4, "big"), headers)
assert connection.getresponse().getheader("grpc-status") is None
