"""A client for the gRPC API of Barque.

    from barque import Client, api

    with Client.from_env() as client:
        client.call(api.RunTaskRequest(task_definition="web"))
        for view in client.list(api.ListTasksRequest()):
            print(view.arn)

A call is repeated on another master only if it has a client token, or is a read or an unconditional idempotent write.
"""

from barque.client import Client
from barque.errors import Error, WatchExpired
from barque.mirror import Mirror

__all__ = ["Client", "Error", "Mirror", "WatchExpired"]
