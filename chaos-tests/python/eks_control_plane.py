"""Failures and maintenance of a Kubernetes control plane.

Usage: eks_control_plane.py DEV_JSON SCRATCH_DIR PORT STAGE...

The installation is a `barque dev` with four agents, so that the first zone has two. The stages `repair` and
`maintain` each start from an empty installation, and together run all others.
A stage finds what the earlier ones created, so it can be repeated by hand.
"""

import contextlib
import glob
import json
import math
import os
import re
import shutil
import signal
import sys
import tarfile
import time

import boto3
from eks_client import BARQUE, Writer, apply, aws, create_role, eks, get, kubectl, manifest, run, until, use_service_account

DEV_JSON, SCRATCH = sys.argv[1], sys.argv[2]
DATA_DIR = os.path.dirname(DEV_JSON)
RUNBOOK = f"{os.path.dirname(os.path.abspath(__file__))}/../../deploy/docs/runbooks/kubernetes-restore.md"
IMAGES = os.environ["BARQUE_KUBERNETES_IMAGES"]
SNAPSHOT_BYTES_MIN = 300_000
OLD, NEW = "1.33", "1.34"
ZONES = ["us-east-1a", "us-east-1b", "us-east-1c"]
os.environ["KUBECONFIG"] = f"{SCRATCH}/kubeconfig"
ec2, ecs, elb = (boto3.client(name) for name in ("ec2", "ecs", "elbv2"))


def daemons(kind):
    with open(DEV_JSON, encoding="utf-8") as file:
        return json.load(file)[kind]


def cluster(name="shop"):
    return eks.describe_cluster(name=name)["cluster"]


def issues(name="shop"):
    return " ".join(issue["message"] for issue in cluster(name)["health"]["issues"])


def tasks(kind):
    """Returns the running tasks of the API servers (`api`) or of the etcd members (`etcd`)."""
    arns = ecs.list_tasks()["taskArns"]
    found = ecs.describe_tasks(tasks=arns)["tasks"] if arns else []
    found = [task for task in found if f"-{kind}-" in task["group"] and task["lastStatus"] == "RUNNING"]
    return sorted(found, key=lambda task: task["availabilityZone"])


def task_id(task):
    return task["taskArn"].rsplit("/")[-1]


def members():
    return [task["group"].removeprefix("service:") for task in tasks("etcd")]


def host_of(task):
    (instance,) = ecs.describe_container_instances(containerInstances=[task["containerInstanceArn"]])["containerInstances"]
    return instance["ec2InstanceId"]


def wait_until_whole(description, accept=lambda: True):
    def observe():
        return accept(), len(tasks("etcd")), len(tasks("api")), cluster()["status"], issues()

    until(description, observe, lambda seen: seen == (True, 3, 3, "ACTIVE", ""))


def processes(*owners):
    """Returns the processes of the containers of tasks."""
    found = []
    for path in glob.glob("/proc/[0-9]*/cgroup"):
        with contextlib.suppress(OSError), open(path, encoding="utf-8") as file:
            cgroups = file.read()
            found += [int(path.split("/")[2]) for task in owners if task_id(task) in cgroups]
    assert found, owners
    return found


def send(pids, number):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


@contextlib.contextmanager
def stopped(pids):
    """Freezes processes, and kills them at the end. `barque dev` would restart a daemon that is killed at once."""
    send(pids, signal.SIGSTOP)
    try:
        yield
    finally:
        send(pids, signal.SIGKILL)


def agents_of(*owners):
    names = {host_of(task) for task in owners}
    return [agent["pid"] for agent in daemons("agents") if agent["name"] in names]


def volumes():
    return glob.glob(f"{DATA_DIR}/agents/*/oci/volumes/barque-eks-*")


def empty_volume(task):
    pids = processes(task)
    with stopped(pids):
        shutil.rmtree(f"/proc/{pids[-1]}/root/var/lib/etcd/data")


def wait_for_masters():
    for master in daemons("masters"):
        client = boto3.client("ecs", endpoint_url=master["aws"])

        def is_connected():
            with contextlib.suppress(Exception):
                return client.list_container_instances(filter="agentConnected == true")["containerInstanceArns"]

        until(f"{master['name']} serves", is_connected, lambda arns: len(arns or []) == len(daemons("agents")))


def configure(**settings):
    """Restarts the masters with a [kubernetes] table."""
    masters = daemons("masters")
    for master in masters:
        with open(f"{DATA_DIR}/masters/{master['name']}.toml", "r+", encoding="utf-8") as file:
            text = file.read().split("\n[kubernetes]")[0]
            table = "".join(f"{key} = {value}\n" for key, value in settings.items())
            file.seek(0)
            file.write(f"{text}\n[kubernetes]\n{table}")
            file.truncate()
    send([master["pid"] for master in masters], signal.SIGKILL)
    old = {master["pid"] for master in masters} | {0}
    until("the masters restart", lambda: {master["pid"] for master in daemons("masters")}, lambda pids: not pids & old)
    wait_for_masters()


def push(archive, tag):
    run(BARQUE, "image", "push", "--archive", f"{IMAGES}/{archive}.tar", f"eks/{tag}")


def create(name):
    subnets = [subnet["SubnetId"] for subnet in ec2.describe_subnets()["Subnets"]]
    role = create_role(f"{name}-{time.time_ns()}", "eks", "AmazonEKSClusterPolicy")
    eks.create_cluster(name=name, version=OLD, roleArn=role, resourcesVpcConfig={"subnetIds": subnets})


def delete(name="shop"):
    eks.delete_cluster(name=name)
    until(f"{name} is deleted", lambda: eks.list_clusters()["clusters"], lambda names: name not in names)


def set_zone_state(zone, status):
    arns = ecs.list_container_instances(filter=f"attribute:ecs.availability-zone == {zone}")["containerInstanceArns"]
    ecs.update_container_instances_state(containerInstances=arns, status=status)


def report_what_is_missing():
    set_zone_state(ZONES[2], "DRAINING")
    create("first")
    for image, archive in (("etcd:3.5", "etcd"), (f"control-plane:{OLD}", f"control-plane-{OLD}")):
        is_reported = lambda text: f"eks/{image}" in text and "barque kubernetes images" in text
        until(f"the image {image} is reported", lambda: issues("first"), is_reported)
        assert not ecs.list_tasks(desiredStatus="STOPPED")["taskArns"], "no task should fail for lack of an image"
        push(archive, image)
    only_capacity = lambda seen: [issue["code"] for issue in seen] == ["ResourceLimitExceeded"] and ZONES[2] in seen[0]["message"]
    until("only the lack of capacity is reported", lambda: cluster("first")["health"]["issues"], only_capacity)
    assert cluster("first")["status"] == "CREATING"
    set_zone_state(ZONES[2], "ACTIVE")
    until("the first cluster is active", lambda: cluster("first")["status"], lambda status: status == "ACTIVE")


def create_cluster():
    create("shop")
    until("figure: CreateCluster to ACTIVE", lambda: (cluster()["status"], issues()), lambda seen: seen[0] == "ACTIVE")
    aws("eks", "update-kubeconfig", "--name=shop")
    use_service_account()
    kubectl("create", "secret", "generic", "password", "--from-literal=value=plain-text-marker")


def run_beside_another_cluster():
    kubeconfig = f"--kubeconfig={SCRATCH}/first"
    aws("eks", "update-kubeconfig", "--name=first", kubeconfig)
    assert cluster("first")["endpoint"] != cluster()["endpoint"]
    assert "NotFound" in kubectl(kubeconfig, "get", "secret", "password", check=False)
    delete("first")
    get("secret", "password")


def lose_zones():
    # The first zone has etcd's leader. Its proxy, which serves the endpoint's address, outlives its agent.
    for zone, number in ((ZONES[0], signal.SIGKILL), (ZONES[1], signal.SIGSTOP)):
        lost = [task for task in tasks("api") + tasks("etcd") if task["availabilityZone"] == zone]
        pids, before = processes(*lost), members()
        print(f"figure: {zone} after {number.name}:", flush=True)
        with Writer() as writer, stopped(agents_of(*lost)):
            send(pids, number)
            writer.wait_for_writes(25)
            until("the lost zone is reported", issues, lambda text: zone in text)
            send(pids, signal.SIGKILL)
        wait_until_whole("the zone has recovered")
        assert members() == before


def lose_masters():
    before = tasks("api") + tasks("etcd")
    with Writer() as writer, stopped([master["pid"] for master in daemons("masters")]):
        # The controller manager creates this account.
        name = f"without-masters-{time.time_ns()}"
        kubectl("create", "namespace", name)
        until("controllers work", lambda: get("serviceaccounts", "-n", name)["items"])
        writer.wait_for_writes(50)
    assert not writer.failures, writer.failures
    wait_for_masters()
    wait_until_whole("the masters are back")
    assert [task_id(task) for task in before] == [task_id(task) for task in tasks("api") + tasks("etcd")]


def lose_volume():
    configure(member_timeout_s=20)
    with Writer():
        before = members()
        empty_volume(tasks("etcd")[1])
        wait_until_whole("the member without data is replaced", lambda: bool(set(members()) - set(before)))
        assert set(before) - set(members()) == {before[1]}


def lose_founder_files():
    """The task that has founded etcd is still the first one of its member."""
    founder, before = tasks("etcd")[0], members()
    (volume,) = [path for path in volumes() if os.path.basename(path) == before[0]]
    assert founder["taskDefinitionArn"].endswith("-etcd-1:1"), founder

    def is_replaced():
        assert not glob.glob(f"{volume}/**/member/wal", recursive=True), "the founder has started a new cluster"
        return before[0] not in members() and len(members()) == 3

    configure(member_timeout_s=20)
    empty_volume(founder)
    wait_until_whole("the founder is replaced", is_replaced)
    get("secret", "password")


def lose_machine():
    with Writer():
        before, lost = members(), tasks("etcd")[0]
        # A proxy outlives its agent, so the endpoint's address remains.
        with stopped(agents_of(lost)):
            send(processes(*[task for task in (lost, tasks("api")[0]) if host_of(task) == host_of(lost)]), signal.SIGKILL)
            wait_until_whole("the member of the lost machine is replaced", lambda: bool(set(members()) - set(before)))
            assert host_of(tasks("etcd")[0]) != host_of(lost)
    until("the old volumes are deleted", volumes, lambda found: len(found) == 3)


def keep_members_without_quorum():
    before = members()
    pids = processes(*tasks("etcd")[1:])
    with stopped(pids):
        until("the loss of the quorum is reported", issues, lambda text: "no quorum" in text)
        deadline = time.monotonic() + 30
        until("the member timeout has passed", lambda: time.monotonic() > deadline)
        send(pids, signal.SIGCONT)
        pids.clear()
    wait_until_whole("the quorum is back")
    assert members() == before


def drain_instance():
    member, before = tasks("etcd")[0], members()
    drained = [member["containerInstanceArn"]]
    with Writer() as writer:
        ecs.update_container_instances_state(containerInstances=drained, status="DRAINING")
        is_empty = lambda: not ecs.list_tasks(containerInstance=drained[0])["taskArns"]
        wait_until_whole("the instance is drained", is_empty)
    ecs.update_container_instances_state(containerInstances=drained, status="ACTIVE")
    assert not writer.failures and members()[1:] == before[1:], writer.failures


def renew_certificates():
    def expiry():
        address = cluster()["endpoint"].removeprefix("https://")
        return run("openssl", "x509", "-noout", "-enddate", stdin=run("openssl", "s_client", "-connect", address, stdin=""))

    old, before = expiry(), {task_id(task) for task in tasks("api") + tasks("etcd")}
    # The lifetime is as long as possible, so that no new certificate is due before the last old one has been renewed.
    age_s = time.time() - max(task["createdAt"].timestamp() for task in tasks("api") + tasks("etcd"))
    configure(certificate_lifetime_s=int(max(age_s, 200) * 1.5))
    with Writer() as writer:
        is_renewed = lambda: not before & {task_id(task) for task in tasks("api") + tasks("etcd")}
        until("all certificates are renewed", is_renewed, timeout_s=900)
    assert not writer.failures and expiry() != old, writer.failures


def snapshots():
    return json.loads(run(BARQUE, "kubernetes", "snapshots", "shop", "-o", "json"))["snapshots"]


def layer_sizes():
    sizes = []
    for path in glob.glob(f"{IMAGES}/*.tar"):
        with tarfile.open(path) as archive:
            sizes += [member.size for member in archive]
    return sizes


# The files from before the masters were killed. One whose write or deletion was interrupted stays for 15 minutes, or
# until the next snapshot.
POSSIBLY_INTERRUPTED = set()


def blobs():
    """Returns the snapshots in a master's blob store. Its files are encrypted, so only their sizes identify them."""
    layers = layer_sizes()

    found = []
    for path in glob.glob(f"{DATA_DIR}/masters/master-1/blobs/*"):
        with contextlib.suppress(OSError):
            size = os.path.getsize(path)
            is_layer = any(math.isclose(size, layer, rel_tol=0.001) for layer in layers)
            if size > SNAPSHOT_BYTES_MIN and not is_layer and path not in POSSIBLY_INTERRUPTED:
                found.append(path)
    return found


def take_snapshots():
    configure(snapshot_interval_s=3, snapshot_count=2)
    POSSIBLY_INTERRUPTED.update(blobs())

    seen = set()
    periodic = lambda: [snapshot["id"] for snapshot in snapshots() if snapshot["reason"] == "PERIODIC"]
    until("old snapshots are dropped", periodic, lambda ids: seen.update(ids) or len(seen) >= 5 and len(ids) == 2)
    until("their files are deleted", blobs, lambda files: len(files) == 2)

    configure()
    POSSIBLY_INTERRUPTED.update(blobs())


def restore():
    with open(RUNBOOK, encoding="utf-8") as file:
        take, list_snapshots, restore_snapshot, verify = re.findall(r"```sh\n(.*?)```", file.read(), re.DOTALL)

    def follow(block, snapshot=""):
        aliases = f'barque() {{ command {BARQUE} "$@"; }}; aws() {{ {sys.executable} -m awscli "$@"; }}\n'
        return run("sh", "-ec", aliases + block.replace("NAME", "shop").replace("SNAPSHOT", snapshot))

    kubectl("delete", "configmap", "after", "--ignore-not-found")
    apply(manifest("v1", "ConfigMap", "before"))
    snapshot = follow(take)
    apply(manifest("v1", "ConfigMap", "after"))
    revision = int(get("configmap", "after")["metadata"]["resourceVersion"])
    for task in tasks("etcd"):
        empty_volume(task)
    until("the loss of the quorum is reported", issues, lambda text: "no quorum" in text)
    assert snapshot in follow(list_snapshots)
    started_at = time.monotonic()
    follow(restore_snapshot, snapshot)
    print(f"figure: restore: {time.monotonic() - started_at:.0f} s", flush=True)
    follow(verify)
    names = {item["metadata"]["name"] for item in get("configmaps")["items"]}
    assert "before" in names and "after" not in names and get("secret", "password")["data"]
    apply(manifest("v1", "ConfigMap", "after"))
    assert int(get("configmap", "after")["metadata"]["resourceVersion"]) > revision
    until("the old volumes are deleted", volumes, lambda found: len(found) == 3)
    for path in glob.glob(f"/proc/{processes(tasks('etcd')[0])[-1]}/root/var/lib/etcd/data/member/snap/db"):
        with open(path, "rb") as file:
            data = file.read()
        assert b"/registry/secrets/default/password" in data and b"plain-text-marker" not in data


def versions():
    return [task["containers"][0]["image"].rsplit(":")[-1] for task in tasks("api")]


def start_upgrade():
    update = eks.update_cluster_version(name="shop", version=NEW)["update"]["id"]
    return lambda: eks.describe_update(name="shop", updateId=update)["update"]


def stop_upgrade_at_unready_zone():
    configure(upgrade_timeout_s=30)
    with Writer() as writer:
        update = until("the update has stopped", start_upgrade(), lambda update: update["status"] != "InProgress")
        text = " ".join(error["errorMessage"] for error in update["errors"])
        assert update["status"] == "Failed" and ZONES[0] in text and f"control-plane:{NEW}" in text, update
        wait_until_whole("the zone is back at its version")
    assert not writer.failures and versions() == [OLD] * 3 and cluster()["version"] == OLD, writer.failures
    assert snapshots()[-1]["reason"] == "UPGRADE"


def upgrade_across_leaders():
    configure()
    push(f"control-plane-{NEW}", f"control-plane:{NEW}")
    with Writer() as writer:
        update = start_upgrade()
        until("the first zone is upgraded", versions, lambda seen: seen == [NEW, OLD, OLD] or seen[:1] == [NEW] and len(seen) > 3)
        configure()
        assert update()["status"] == "InProgress"
        is_done = lambda seen: seen[0] != "InProgress" or len(seen[1]) > 4
        assert until("the update has ended", lambda: (update()["status"], versions()), is_done) == ("Successful", [NEW] * 3)
        writer.wait_for_writes(5)
    assert not writer.failures and cluster()["version"] == NEW, writer.failures
    assert json.loads(kubectl("get", "--raw", "/version"))["gitVersion"].startswith(f"v{NEW}.")


def delete_cluster():
    assert volumes() and blobs()
    delete()
    assert not ecs.list_tasks()["taskArns"] and not ecs.list_services()["serviceArns"]
    assert not ecs.list_task_definitions(status="ACTIVE")["taskDefinitionArns"]
    assert not elb.describe_load_balancers()["LoadBalancers"] and not elb.describe_target_groups()["TargetGroups"]
    assert [group["GroupName"] for group in ec2.describe_security_groups()["SecurityGroups"]] == ["default"]
    assert not volumes(), volumes()
    until("the snapshots are deleted", blobs, lambda found: not found)


def repair():
    report_what_is_missing()
    create_cluster()
    run_beside_another_cluster()

    lose_zones()
    lose_masters()
    lose_volume()
    lose_machine()
    keep_members_without_quorum()
    drain_instance()


def maintain():
    push("etcd", "etcd:3.5")
    push(f"control-plane-{OLD}", f"control-plane:{OLD}")
    create_cluster()

    lose_founder_files()
    take_snapshots()
    restore()
    stop_upgrade_at_unready_zone()
    upgrade_across_leaders()
    renew_certificates()
    delete_cluster()


assert sys.argv[4:], __doc__
for stage in sys.argv[4:]:
    globals()[stage]()
