"""Applies two releases of `terraform/kubernetes` and destroys it. The plan must be empty after each release.

Usage: eks_terraform.py DEV_JSON SCRATCH_DIR
"""

import base64
import json
import os
import pathlib
import shutil
import subprocess
import sys

import boto3
from eks_client import eks, kubectl, push_kubernetes_images, until

PREFIX, SCRATCH = os.environ["BARQUE_TEST_TERRAFORM"], pathlib.Path(sys.argv[2])
os.environ.update(HOME=str(SCRATCH), CHECKPOINT_DISABLE="1")


def terraform(*arguments):
    command = [f"{PREFIX}/bin/terraform", *arguments, "-no-color"]
    result = subprocess.run(command, cwd=SCRATCH, capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"terraform {arguments}:\n{result.stdout}{result.stderr}"
    print(*(line for line in result.stdout.splitlines() if " complete" in line and "aws_iam" not in line), sep="\n")
    return result.stdout


def get_nodes():
    """Logs in with the endpoint, the authority and the token that the provider reports."""
    login = json.loads(terraform("output", "-json"))["login"]["value"]
    (SCRATCH / "authority.pem").write_bytes(base64.b64decode(login["authority"]))
    options = ["--server", login["endpoint"], "--certificate-authority", f"{SCRATCH}/authority.pem"]
    return json.loads(kubectl("--kubeconfig=/dev/null", *options, "--token", login["token"], "get", "nodes", "-o", "json"))


push_kubernetes_images("1.33", "1.34")
shutil.copy(pathlib.Path(__file__).parents[1] / "terraform/kubernetes/main.tf", SCRATCH)
terraform("init", f"-plugin-dir={PREFIX}/plugins")
for release, version in [("1", "v1.33."), ("2", "v1.34.")]:
    applied = terraform("apply", "-auto-approve", f"-var=release={release}")
    assert "aws_eks_cluster.shop: Destroying" not in applied and "aws_eks_node_group.general: Destroying" not in applied
    # With this option, a plan that has changes exits with 2.
    terraform("plan", "-detailed-exitcode", f"-var=release={release}")
    terraform("apply", "-refresh-only", "-auto-approve", f"-var=release={release}", "-var=login=true")
    (node,) = get_nodes()["items"]
    assert node["status"]["nodeInfo"]["kubeletVersion"].startswith(version), node["status"]["nodeInfo"]
    assert node["metadata"]["labels"]["release"] == release, node["metadata"]
    assert [taint["key"] for taint in node["spec"]["taints"]] == [f"release-{release}"], node["spec"]

audit = {"logGroupName": "/aws/eks/shop/cluster", "filterPattern": '{ $.objectRef.resource = "nodes" }', "limit": 1}
until("the audit log has a request", lambda: boto3.client("logs").filter_log_events(**audit)["events"], timeout_s=60)

terraform("destroy", "-auto-approve", "-var=release=2")
assert eks.list_clusters()["clusters"] == []
