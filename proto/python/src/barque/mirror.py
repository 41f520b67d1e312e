"""A local copy of a cluster's resources."""

import collections

from barque import api
from barque.errors import WatchExpired

# The largest page that masters return.
PAGE_SIZE = 1000

# `field` names the resource in a view and in a change, and `key` is the field that identifies it.
Kind = collections.namedtuple("Kind", ["request", "items", "field", "key"])
KINDS = {
    "container-instance": Kind(api.ListInstancesRequest(), "instances", "instance", "id"),
    "service": Kind(api.ListServicesRequest(), "services", "service", "name"),
    "task": Kind(api.ListTasksRequest(desired_status="ALL"), "tasks", "task", "id"),
}


class Mirror:
    """A local copy of the lists of one cluster, which a watch keeps current across failovers and expiry.

    The copy changes only during `sync` and `changed`, and is empty until then. The caller needs the permission
    `barque:Watch`, and those to list and describe each kind.

    Args:
        kinds: Any of `container-instance`, `service` and `task`.

    Attributes:
        instances: The registered container instances, by ID.
        services: The ACTIVE services, by name.
        tasks: The tasks, including those that have recently stopped, by ID.
    """

    def __init__(self, client, cluster, kinds):
        self._client = client
        # An empty name means `default` to a list, but all clusters to a watch.
        self._cluster = cluster or "default"
        self._kinds = {name: KINDS[name] for name in kinds}
        if not self._kinds:
            raise ValueError("a mirror needs at least one kind")

        # None if the resources must be listed.
        self._index = None
        self._watch = None
        self.instances = {}
        self.services = {}
        self.tasks = {}

    def sync(self):
        """Waits until the copy includes every write that was acknowledged before this call.

        A controller that calls it before each decision never overlooks its own last action. After an `Error`, the
        mirror can still be used.
        """
        _, index = self._client.call_with_index(self._request(next(iter(self._kinds.values())), page_size=1))

        # Only the restore of a backup takes the log back.
        if self._index is not None and self._index > index:
            self._index = None
            self._watch = None
        while self._index is None or self._index < index:
            self._advance()

    def changed(self):
        """Waits until the copy has been updated."""
        while not self._advance():
            pass

    def _advance(self):
        """Takes one step, and returns whether it updated the copy."""
        if self._index is None:
            self._list()
            return True

        # A generator that raises has ended, so it is kept only if it yields.
        request = api.WatchRequest(after_index=self._index, cluster=self._cluster, resource_kinds=list(self._kinds))
        watch = self._watch or self._client.watch(request)
        self._watch = None
        try:
            response = next(watch)
        except WatchExpired:
            self._index = None
            return False
        self._watch = watch

        for change in response.changes:
            self._apply(change)
        self._index = response.index
        return bool(response.changes)

    def _apply(self, change):
        kind = self._kinds[change.resource_kind]
        resources = getattr(self, kind.items)
        key = change.id.rpartition("/")[2]
        if change.HasField(kind.field) and (kind.field != "service" or change.service.status == "ACTIVE"):
            resources[key] = getattr(change, kind.field)
        else:
            resources.pop(key, None)

    def _list(self):
        """Replaces the copy. The watch starts from the oldest page."""
        pages = {name: list(self._client.pages(self._request(kind, PAGE_SIZE))) for name, kind in self._kinds.items()}
        for name, kind in self._kinds.items():
            resources = [getattr(view, kind.field) for page, _ in pages[name] for view in getattr(page, kind.items)]
            setattr(self, kind.items, {getattr(resource, kind.key): resource for resource in resources})
        self._index = min(index for listed in pages.values() for _, index in listed)

    def _request(self, kind, page_size):
        request = type(kind.request)(cluster=self._cluster, page_size=page_size)
        request.MergeFrom(kind.request)
        return request
