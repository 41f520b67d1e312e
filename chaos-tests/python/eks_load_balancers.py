"""Services of type LoadBalancer. `eks_lifecycle.py` runs this while its Deployment and Service `web` exist."""

import json

import boto3
from eks_client import apply, get, iam, kubectl, manifest, until

AWS = "service.beta.kubernetes.io/aws-load-balancer-"
POLICY = {"RoleName": "cluster", "PolicyArn": "arn:aws:iam::aws:policy/AmazonEKSClusterPolicy"}
ec2, elb = boto3.client("ec2"), boto3.client("elbv2")


def expose(name, port, annotations=None, namespace="default", **spec):
    spec = {"type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": port, "targetPort": 80}], **spec}
    annotations = {AWS + key: value for key, value in (annotations or {}).items()}
    metadata = {"name": name, "namespace": namespace, "annotations": annotations}
    apply({**manifest("v1", "Service", name, spec=spec), "metadata": metadata})


def wait_for_warning(name, text):
    selector = f"--field-selector=involvedObject.name={name},type=Warning"
    messages = lambda: [event["message"] for event in get("events", selector)["items"]]
    until(f"{name} reports '{text}'", messages, lambda messages: any(text in message for message in messages))
    assert not get("service", name)["status"]["loadBalancer"]


def wait_for_name(name, namespace="default"):
    status = lambda: get("service", name, "-n", namespace)["status"]["loadBalancer"].get("ingress")
    return until(f"{name} has a load balancer", status)[0]["hostname"]


def in_pod(*command):
    return kubectl("exec", "deployment/web", "--", *command, check=False)


def resources():
    groups = {group["GroupId"]: group["IpPermissions"] for group in ec2.describe_security_groups()["SecurityGroups"]}
    balancers = [balancer["LoadBalancerArn"] for balancer in elb.describe_load_balancers()["LoadBalancers"]]
    return groups, balancers, [group["TargetGroupArn"] for group in elb.describe_target_groups()["TargetGroups"]]


def check(port, fetch):
    """`fetch` requests the load balancer of `web`, which listens on `port`, from outside the VPC."""
    before, is_served = resources(), lambda answer: answer.startswith("web-")

    iam.detach_role_policy(**POLICY)
    expose("taken", port)
    wait_for_warning("taken", "elasticloadbalancing:CreateLoadBalancer")
    assert resources() == before
    iam.attach_role_policy(**POLICY)
    expose("reserved", 22)
    expose("unsupported", port, {"security-groups": "sg-1"})
    wait_for_warning("taken", "is used by load balancer")
    wait_for_warning("reserved", "port 22 is reserved")
    wait_for_warning("unsupported", "security-groups")
    assert is_served(fetch())
    kubectl("delete", "service", "taken", "reserved", "unsupported")

    expose("internal", port, {"internal": "true"}, externalTrafficPolicy="Local")
    ports = [{"name": protocol.lower(), "port": 53, "protocol": protocol} for protocol in ("TCP", "UDP")]
    expose("dns", 53, {"internal": "true"}, "kube-system", selector={"k8s-app": "kube-dns"}, ports=ports)
    url, server = f"http://{wait_for_name('internal')}:{port}", wait_for_name("dns", "kube-system")
    until("a pod reaches the internal load balancer", lambda: in_pod("timeout", "5", "wget", "-q", "-O", "-", url), is_served)
    lookup = lambda: in_pod("nslookup", "-type=a", "web.default.svc.cluster.local", server)
    address = get("service", "web")["spec"]["clusterIP"]
    until("a load balancer forwards UDP", lookup, lambda output: address in output)

    patch = lambda name, **fields: kubectl("patch", "service", name, "--type=merge", "-p", json.dumps(fields))
    patch("web", spec={"loadBalancerSourceRanges": ["192.0.2.0/24"]})
    until("the source ranges exclude this client", fetch, lambda answer: not is_served(answer))
    patch("web", spec={"loadBalancerSourceRanges": None})
    until("all clients are allowed again", fetch, is_served)

    set_scheme = lambda name, is_internal: patch(name, metadata={"annotations": {f"{AWS}internal": is_internal}})
    set_scheme("internal", "false")
    until("a taken port refuses the change of scheme", lambda: kubectl("events", "--for=service/internal"), lambda it: "previous settings" in it)
    assert is_served(in_pod("timeout", "5", "wget", "-q", "-O", "-", url))
    set_scheme("internal", "true")
    set_scheme("web", "true")
    until("the load balancer has become internal", fetch, lambda answer: not is_served(answer))
    set_scheme("web", None)
    until("it is internet-facing again", fetch, is_served)

    patch("internal", spec={"type": "ClusterIP"})
    until("the finalizer is removed", lambda: get("service", "internal")["metadata"], lambda it: "finalizers" not in it)
    kubectl("delete", "service", "internal")
    kubectl("delete", "service", "dns", "-n", "kube-system")
    assert resources() == before
