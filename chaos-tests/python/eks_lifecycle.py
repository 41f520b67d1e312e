"""The life of a Kubernetes cluster, with the AWS CLI and kubectl.

Usage: eks_lifecycle.py DEV_JSON SCRATCH_DIR PORT [STAGE]...

The installation is a `barque dev --kubernetes-nodes` with three agents. PORT is a free port for a load balancer. Without
STAGE, all stages run. A stage finds what the earlier ones created, so it can be repeated by hand.
"""

import base64
import contextlib
import glob
import json
import os
import signal
import sys
import urllib.request

import boto3
import eks_load_balancers
from eks_client import (
    Writer, apply, aws, create_role, eks, get, iam, kubectl, manifest, push_kubernetes_images, push_tools_image, run,
    until, use_service_account,
)  # fmt: skip

DEV_JSON, SCRATCH, PORT = sys.argv[1], sys.argv[2], int(sys.argv[3])
OLD, NEW = "1.33", "1.34"
GROUP = ["--cluster-name", "shop", "--nodegroup-name", "workers"]
os.environ["KUBECONFIG"] = f"{SCRATCH}/kubeconfig"
ec2, ecs, ecr, elb = (boto3.client(name) for name in ("ec2", "ecs", "ecr", "elbv2"))

TIMED_OUT = "exit code 143"
SERVE_HOSTNAME = "mkdir /www; hostname >/www/index.html; echo serving; httpd -h /www; trap exit TERM; sleep 9999 & wait"
# Rejects every request, with a message that only this pod can have written.
WEBHOOK = r"""
review() {
    while read -r name value && [ "$name" != "$(printf '\r')" ]; do
        [ "$name" = Content-Length: ] && length=${value%?}
    done
    uid=$(head -c "$length" | grep -o '"uid":"[^"]*"' | head -n 1)
    body='{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","response":{'$uid',"allowed":false,
        "status":{"message":"rejected by '$(hostname)'"}}}'
    printf 'HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\nContent-Length: %s\r\n\r\n%s' ${#body} "$body"
}
echo "$PEM" >/pem; mkfifo /responses
while true; do openssl s_server -quiet -naccept 1 -accept 8443 -cert /pem </responses | review >/responses; done
"""


def cluster():
    return eks.describe_cluster(name="shop")["cluster"]


def nodegroup():
    return eks.describe_nodegroup(clusterName="shop", nodegroupName="workers")["nodegroup"]


def is_healthy(resource):
    return resource["status"] == "ACTIVE" and not resource["health"]["issues"]


def wait_for_update(description, update, **group):
    describe = lambda: eks.describe_update(name="shop", updateId=update["update"]["id"], **group)["update"]
    update = until(description, describe, lambda update: update["status"] != "InProgress", timeout_s=900)
    assert update["status"] == "Successful", update


def tools_image():
    return ecr.describe_repositories(repositoryNames=["tools"])["repositories"][0]["repositoryUri"] + ":1"


def container(script, **fields):
    return {"name": "main", "image": tools_image(), "command": ["sh", "-c", script], **fields}


def web_pods():
    return [pod for pod in get("pods", "-l", "app=web")["items"] if "deletionTimestamp" not in pod["metadata"]]


def fetch_from(pod, host):
    return kubectl("exec", pod["metadata"]["name"], "--", "timeout", "5", "wget", "-q", "-O", "-", f"http://{host}", check=False)


def fetch_from_load_balancer():
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{PORT}", timeout=3) as response:
            return response.read().decode().strip()
    except OSError as error:
        return repr(error)


def wait_for_application():
    kubectl("rollout", "status", "deployment/web", "--timeout=5m")
    answers = set()

    # The pods of a deleted node stay listed for a while, so the list is read again each time.
    def observe():
        answers.add(fetch_from_load_balancer())
        return {pod["metadata"]["name"] for pod in web_pods()}

    until("the load balancer reaches every pod", observe, lambda pods: len(pods) == 2 and pods <= answers)


def running_tasks(**filters):
    arns = ecs.list_tasks(**filters)["taskArns"]
    return ecs.describe_tasks(tasks=arns)["tasks"] if arns else []


def create_cluster():
    push_kubernetes_images(OLD, NEW)
    push_tools_image(SCRATCH)
    vpc = ec2.create_vpc(CidrBlock="10.20.0.0/16")["Vpc"]["VpcId"]
    gateway = ec2.create_internet_gateway()["InternetGateway"]["InternetGatewayId"]
    ec2.attach_internet_gateway(InternetGatewayId=gateway, VpcId=vpc)
    (table,) = ec2.describe_route_tables(Filters=[{"Name": "vpc-id", "Values": [vpc]}])["RouteTables"]
    ec2.create_route(RouteTableId=table["RouteTableId"], DestinationCidrBlock="0.0.0.0/0", GatewayId=gateway)
    subnets = [
        ec2.create_subnet(VpcId=vpc, CidrBlock=f"10.20.{number}.0/24", AvailabilityZone=f"us-east-1{zone}")["Subnet"]["SubnetId"]
        for number, zone in enumerate("abc")
    ]
    role = create_role("cluster", "eks", "AmazonEKSClusterPolicy")
    network = f"subnetIds={','.join(subnets)}"
    aws("eks", "create-cluster", "--name=shop", "--kubernetes-version", OLD, "--role-arn", role, "--resources-vpc-config", network)
    until("the cluster is active", cluster, is_healthy)
    aws("eks", "update-kubeconfig", "--name=shop")
    assert kubectl("auth", "can-i", "*", "*") == "yes"
    use_service_account()


def create_nodes():
    role = create_role("node", "ec2", "AmazonEKSWorkerNodePolicy")
    subnets = cluster()["resourcesVpcConfig"]["subnetIds"]
    settings = ["--instance-types=t3.small", "--scaling-config=minSize=0,maxSize=3,desiredSize=2", "--labels=tier=web"]
    aws("eks", "create-nodegroup", *GROUP, "--node-role", role, "--subnets", *subnets, *settings)
    until("the node group is active", nodegroup, is_healthy)
    nodes = get("nodes", "-l", "tier=web,eks.amazonaws.com/nodegroup=workers")["items"]
    assert len({node["metadata"]["labels"]["topology.kubernetes.io/zone"] for node in nodes}) == 2, nodes
    kubectl("rollout", "status", "-n", "kube-system", "deployment/coredns", "--timeout=5m")


def pull_with_node_role():
    apply(manifest("v1", "Pod", "pull", spec={"restartPolicy": "Never", "containers": [container("true")]}))
    status = lambda: json.dumps(get("pod", "pull")["status"])
    until("the pull is denied", status, lambda status: "no basic auth credentials" in status)
    iam.attach_role_policy(RoleName="node", PolicyArn="arn:aws:iam::aws:policy/AmazonEC2ContainerRegistryReadOnly")
    until("the pull is allowed", status, lambda status: "Succeeded" in status)
    kubectl("delete", "pod", "pull")


def deploy():
    labels = {"app": "web"}
    spread = {"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule"}
    pod = {
        "containers": [container(SERVE_HOSTNAME, readinessProbe={"tcpSocket": {"port": 80}, "periodSeconds": 1})],
        "topologySpreadConstraints": [{**spread, "labelSelector": {"matchLabels": labels}, "nodeTaintsPolicy": "Honor"}],
    }
    template = {"metadata": {"labels": labels}, "spec": pod}
    service = {"type": "LoadBalancer", "selector": labels, "ports": [{"port": PORT, "targetPort": 80}]}
    apply(
        manifest("apps/v1", "Deployment", "web", spec={"replicas": 2, "selector": {"matchLabels": labels}, "template": template}),
        manifest("v1", "Service", "web", spec=service),
    )
    until("the Service has an address", lambda: get("service", "web")["status"]["loadBalancer"].get("ingress"))
    wait_for_application()

    first, second = web_pods()
    assert first["spec"]["nodeName"] != second["spec"]["nodeName"]
    assert kubectl("logs", first["metadata"]["name"]) == "serving"
    assert fetch_from(first, second["status"]["podIP"]) == second["metadata"]["name"]
    assert fetch_from(first, f"web.default.svc.cluster.local:{PORT}").startswith("web-")
    assert TIMED_OUT in fetch_from(first, "169.254.170.2/barque/registry/login")


def configure_load_balancers():
    eks_load_balancers.check(PORT, fetch_from_load_balancer)


def call_webhook():
    key, certificate, name = f"{SCRATCH}/webhook.key", f"{SCRATCH}/webhook.crt", "webhook.default.svc"
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", certificate,
        "-subj", f"/CN={name}", "-addext", f"subjectAltName=DNS:{name}")  # fmt: skip
    pod = {"terminationGracePeriodSeconds": 0, "containers": [container(WEBHOOK, env=[{"name": "PEM", "value": run("cat", key, certificate)}])]}
    webhook = {
        "name": "secrets.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["secrets"]}],
        "clientConfig": {"service": {"namespace": "default", "name": "webhook", "port": 8443}, "caBundle": encode(run("cat", certificate))},
    }
    apply(
        {**manifest("v1", "Pod", "", spec=pod), "metadata": {"name": "webhook", "labels": {"app": "webhook"}}},
        manifest("v1", "Service", "webhook", spec={"selector": {"app": "webhook"}, "ports": [{"port": 8443}]}),
        manifest("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", "webhook", webhooks=[webhook]),
    )
    create = lambda: kubectl("create", "secret", "generic", "probe", "--dry-run=server", check=False)
    until("an API server reaches the webhook", create, lambda output: "rejected by webhook" in output)
    kubectl("delete", "validatingwebhookconfiguration,service,pod", "webhook")


def encode(text):
    return base64.b64encode(f"{text}\n".encode()).decode()


def reach_ecs_task():
    network, pod = cluster()["resourcesVpcConfig"], web_pods()[0]
    group = ec2.create_security_group(GroupName="backend", Description="backend", VpcId=network["vpcId"])["GroupId"]
    # The task serves the last answer that it got from the pod.
    poll = f"while true; do echo from $(timeout 2 wget -q -O - {pod['status']['podIP']}) >/next; mv /next /www/index.html; sleep 1; done"
    ecs.register_task_definition(
        family="backend",
        networkMode="awsvpc",
        executionRoleArn=create_role("backend", "ecs-tasks", "service-role/AmazonECSTaskExecutionRolePolicy"),
        containerDefinitions=[{**container(f"mkdir /www; httpd -h /www; {poll}"), "memory": 32, "stopTimeout": 2}],
    )
    ecs.create_service(
        serviceName="backend",
        taskDefinition="backend",
        desiredCount=1,
        networkConfiguration={"awsvpcConfiguration": {"subnets": network["subnetIds"], "securityGroups": [group]}},
    )
    until("the ECS task runs", lambda: [task for task in running_tasks(family="backend") if task["lastStatus"] == "RUNNING"])
    fetch = lambda: fetch_from(pod, "backend.default.barque.internal")
    until("the task's group blocks the pod", fetch, lambda output: TIMED_OUT in output)
    rule = lambda source: [{"IpProtocol": "tcp", "FromPort": 80, "ToPort": 80, "UserIdGroupPairs": [{"GroupId": source}]}]
    ec2.authorize_security_group_ingress(GroupId=group, IpPermissions=rule(network["clusterSecurityGroupId"]))
    until("the pod reaches the task, but not the reverse", fetch, lambda output: output == "from")
    ec2.authorize_security_group_ingress(GroupId=network["clusterSecurityGroupId"], IpPermissions=rule(group))
    until("the task reaches the pod", fetch, lambda output: output == f"from {pod['metadata']['name']}")

    ec2.revoke_security_group_ingress(GroupId=network["clusterSecurityGroupId"], IpPermissions=rule(group))
    ec2.revoke_security_group_ingress(GroupId=group, IpPermissions=rule(network["clusterSecurityGroupId"]))
    ecs.delete_service(service="backend", force=True)


def request_certificates():
    own, other = (node["metadata"]["name"] for node in get("nodes")["items"])
    for name, subject in (("forged", other), ("genuine", own)):
        pem = run("openssl", "req", "-new", "-newkey", "rsa:2048", "-nodes", "-keyout", "/dev/null",
                  "-subj", f"/O=system:nodes/CN=system:node:{own}", "-addext", f"subjectAltName=DNS:{subject}")  # fmt: skip
        spec = {"request": encode(pem), "signerName": "kubernetes.io/kubelet-serving", "usages": ["digital signature", "server auth"]}
        request = json.dumps(manifest("certificates.k8s.io/v1", "CertificateSigningRequest", name, spec=spec))
        kubectl("create", "--validate=false", "-f", "-", f"--as=system:node:{own}", "--as-group=system:nodes", stdin=request)
    until("a node's own request is signed", lambda: get("csr", "genuine")["status"].get("certificate"))
    forged = until("the forged request is decided", lambda: get("csr", "forged")["status"])
    assert [condition["type"] for condition in forged["conditions"]] == ["Denied"], forged
    kubectl("delete", "csr", "forged", "genuine")


def reconfigure():
    def update(description, *arguments):
        wait_for_update(description, aws("eks", "update-nodegroup-config", *GROUP, *arguments), nodegroupName="workers")
        return get("nodes")["items"]

    labels, taint = "--labels=addOrUpdateLabels={role=front},removeLabels=tier", "[{key=spare,effect=PREFER_NO_SCHEDULE}]"
    nodes = update("the group has grown", "--scaling-config=desiredSize=3", labels, f"--taints=addOrUpdateTaints={taint}")
    assert len(nodes) == 3
    for node in nodes:
        assert node["metadata"]["labels"]["role"] == "front" and "tier" not in node["metadata"]["labels"], node
        assert {"key": "spare", "effect": "PreferNoSchedule"} in node["spec"]["taints"], node
    nodes = update("the group has shrunk", "--scaling-config=desiredSize=2", f"--taints=removeTaints={taint}")
    assert len(nodes) == 2 and not any(node["spec"].get("taints") for node in nodes), nodes


def kill_zone():
    with open(DEV_JSON, encoding="utf-8") as file:
        installation = json.load(file)
    # The clients of this script use the first zone's master and load balancer node.
    zone = max(node["metadata"]["labels"]["topology.kubernetes.io/zone"] for node in get("nodes")["items"])
    daemons = [entry["pid"] for entry in installation["masters"] + installation["agents"] if entry["zone"] == zone]
    tasks = [task["taskArn"].rsplit("/")[-1] for task in running_tasks() if task["availabilityZone"] == zone]
    names = lambda: {node["metadata"]["name"] for node in get("nodes")["items"]}
    before = names()
    assert len(tasks) >= 3 and len(daemons) == 2, (tasks, daemons)
    with Writer() as writer:
        # `barque dev` would restart a daemon that is killed.
        for pid in daemons:
            os.kill(pid, signal.SIGSTOP)
        try:
            for path in glob.glob("/proc/[0-9]*/cgroup"):
                with contextlib.suppress(OSError), open(path, encoding="utf-8") as file:
                    cgroups = file.read()
                    if any(task in cgroups for task in tasks):
                        os.kill(int(path.split("/")[2]), signal.SIGKILL)
            writer.wait_for_writes(25)
            until("the application answers", fetch_from_load_balancer, lambda answer: answer.startswith("web-"))
            until("the cluster reports the lost zone", lambda: cluster()["health"]["issues"])
        finally:
            for pid in daemons:
                os.kill(pid, signal.SIGKILL)
    until("the cluster has recovered", cluster, is_healthy)
    until("the node group has recovered", nodegroup, is_healthy)
    until("the lost node is back, and no other remains", names, lambda names: names == before)
    wait_for_application()


def upgrade_control_plane():
    with Writer() as writer:
        wait_for_update("the cluster is upgraded", aws("eks", "update-cluster-version", "--name=shop", "--kubernetes-version", NEW))
        writer.wait_for_writes(5)
    assert not writer.failures, writer.failures
    assert json.loads(kubectl("get", "--raw", "/version"))["gitVersion"].startswith(f"v{NEW}.")


def upgrade_nodes():
    budget = lambda count: manifest("policy/v1", "PodDisruptionBudget", "web", spec={"minAvailable": count, "selector": {"matchLabels": {"app": "web"}}})
    apply(budget(2))
    pods = {pod["metadata"]["name"] for pod in web_pods()}
    with Writer() as writer:
        update = aws("eks", "update-nodegroup-version", *GROUP)
        issues = lambda: json.dumps(nodegroup()["health"]["issues"])
        until("the budget holds up the drain", issues, lambda text: "PodEvictionFailure" in text and "default/web-" in text)
        assert {pod["metadata"]["name"] for pod in web_pods()} == pods
        apply(budget(1))
        wait_for_update("the nodes are upgraded", update, nodegroupName="workers")
    assert not writer.failures, writer.failures
    versions = [node["status"]["nodeInfo"]["kubeletVersion"][1:5] for node in get("nodes")["items"]]
    assert versions == [NEW, NEW] and nodegroup()["version"] == NEW, versions
    wait_for_application()


def delete():
    aws("eks", "delete-nodegroup", *GROUP)
    until("the node group is deleted", lambda: eks.list_nodegroups(clusterName="shop")["nodegroups"], lambda names: not names)
    assert not get("nodes")["items"]
    aws("eks", "delete-cluster", "--name=shop")
    until("the cluster is deleted", lambda: eks.list_clusters()["clusters"], lambda names: not names)
    assert not ecs.list_tasks()["taskArns"] and not ecs.list_services()["serviceArns"]
    assert ecs.list_task_definition_families(status="ACTIVE")["families"] == ["backend"]
    assert not elb.describe_load_balancers()["LoadBalancers"] and not elb.describe_target_groups()["TargetGroups"]
    assert {group["GroupName"] for group in ec2.describe_security_groups()["SecurityGroups"]} == {"default", "backend"}


STAGES = [create_cluster, create_nodes, pull_with_node_role, deploy, call_webhook, reach_ecs_task, request_certificates]
STAGES += [configure_load_balancers, reconfigure, kill_zone, upgrade_control_plane, upgrade_nodes, delete]

for stage in [globals()[name] for name in sys.argv[4:]] or STAGES:
    stage()
