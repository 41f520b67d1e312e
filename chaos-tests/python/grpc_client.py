"""Tests the Python library with access keys, and the safe writes that need a whole installation.

Argument: a master's gRPC URL.
"""

import json
import os
import pathlib
import subprocess
import sys

import barque
import botocore.credentials
import grpc
from barque import api

os.environ["BARQUE_ENDPOINT"] = sys.argv[1]
CA = pathlib.Path(os.environ["AWS_CA_BUNDLE"])
root = barque.Client.from_env()


def failure(client, request):
    try:
        client.call(request)
    except barque.Error as error:
        return error
    sys.exit(f"{type(request).__name__} succeeded")


def check_access_keys():
    root.call(api.CreateUserRequest(name="ann"))
    key = root.call(api.CreateAccessKeyRequest(user="ann"))

    def connect(secret):
        credentials = botocore.credentials.Credentials(key.access_key_id, secret)
        return barque.Client([sys.argv[1]], ca=CA.read_bytes(), credentials=credentials)

    ann = connect(key.secret_access_key)
    anonymous = barque.Client([sys.argv[1]], ca=CA.read_bytes())
    assert failure(ann, api.ListClustersRequest()).code == grpc.StatusCode.PERMISSION_DENIED
    assert failure(connect("wrong"), api.ListClustersRequest()).code == grpc.StatusCode.UNAUTHENTICATED
    assert failure(anonymous, api.ListClustersRequest()).code == grpc.StatusCode.UNAUTHENTICATED

    statement = {"Effect": "Allow", "Action": ["ecs:*TaskDefinition*", "barque:Watch"], "Resource": "*"}
    root.call(api.PutPolicyRequest(name="definitions", document=json.dumps({"Version": "2012-10-17", "Statement": statement})))
    root.call(api.ChangeUserPoliciesRequest(user="ann", attached=["definitions"]))

    # The request is larger than a caller without credentials may send.
    container = api.ContainerDefinition(name="main", image="web", memory_mib=8, command=["x" * 40_000])
    for _ in range(3):
        ann.call(api.RegisterTaskDefinitionRequest(spec={"family": "large", "containers": [container]}))
    listed = ann.list(api.ListTaskDefinitionsRequest(family="large", page_size=2))
    assert [definition.revision for definition in listed] == [1, 2, 3]

    with connect(key.secret_access_key) as closed:
        watch = closed.watch(api.WatchRequest())
        next(watch)
    try:
        list(watch)
    except ValueError:
        pass

    watch = ann.watch(api.WatchRequest())
    next(watch)
    root.call(api.SetAccessKeyStatusRequest(access_key_id=key.access_key_id, is_active=False))
    assert failure(ann, api.ListTaskDefinitionsRequest()).code == grpc.StatusCode.UNAUTHENTICATED
    try:
        for _ in watch:
            pass
    except barque.Error as error:
        assert error.code == grpc.StatusCode.PERMISSION_DENIED, error


def check_power_user():
    """AWS's policy allows every action outside IAM, but a new master or binary would have all of IAM's keys."""
    root.call(api.CreateUserRequest(name="power"))
    key = root.call(api.CreateAccessKeyRequest(user="power"))
    attachment = {"UserName": "power", "PolicyArn": "arn:aws:iam::aws:policy/PowerUserAccess"}
    root.call(api.InvokeRequest(action="iam:AttachUserPolicy", input_json=json.dumps(attachment)))

    credentials = botocore.credentials.Credentials(key.access_key_id, key.secret_access_key)
    power = barque.Client([sys.argv[1]], ca=CA.read_bytes(), credentials=credentials)
    power.call(api.GetStatusRequest())
    revocation = api.RevokeIdentityRequest(identity="operator/ann")
    for request in (api.AddLearnerRequest(), revocation, api.SetNetworkEncryptionRequest(), api.DiscardResourceRequest()):
        assert failure(power, request).code == grpc.StatusCode.PERMISSION_DENIED, request.DESCRIPTOR.name
    root.call(api.RevokeIdentityRequest(identity="operator/ann"))


def check_tokens_of_the_aws_cli():
    def call(audience):
        command = [sys.executable, "-m", "awscli", "eks", "get-token", "--cluster-name", audience]
        token = json.loads(subprocess.check_output(command))["status"]["token"]
        proto = ["-import-path", pathlib.Path(__file__).parents[2] / "proto", "-proto", "barque/control/v1/control.proto"]
        target = [sys.argv[1].removeprefix("https://"), "barque.control.v1.ClusterService/ListClusters"]
        command = ["grpcurl", "-cacert", CA, "-H", f"authorization: Bearer {token}", *proto, *target]
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout

    assert "cluster/default" in call("barque.grpc")
    assert "Unauthenticated" in call("production")


def check_conflict(request, version):
    request.expected_version = version + 1
    assert failure(root, request).current_version == version
    request.expected_version = version
    root.call(request)


def check_volumes_and_backups():
    instance = next(root.list(api.ListInstancesRequest())).instance.id
    for request, deletion in [
        (api.CreateVolumeRequest(instance=instance, name="scratch"), api.DeleteVolumeRequest(instance=instance, name="scratch")),
        (api.CreatePersistentVolumeRequest(instance=instance, name="old"), api.DeletePersistentVolumeRequest(name="old")),
    ]:
        request.client_token = "once"
        for call in (request, deletion, request):
            root.call(call)
        assert not root.call(api.ListVolumesRequest(instance=instance)).volumes

    backups = [root.call(api.CreateBackupRequest(client_token=token)).backup.name for token in ("a", "b", "a")]
    assert backups[0] == backups[2] != backups[1], backups

    root.call(api.CreatePersistentVolumeRequest(instance=instance, name="data"))
    requests = [api.CreateVolumeBackupRequest(volume="data", client_token=token) for token in ("a", "b", "a")]
    backups = [list(root.stream(request))[-1].backup.id for request in requests]
    assert backups[0] == backups[2] != backups[1], backups

    for schedule in ({"interval_s": 3600, "keep": 1}, None, None):
        version = root.call(api.ListVolumeBackupsRequest(volume="data")).schedule_version
        check_conflict(api.SetVolumeBackupScheduleRequest(volume="data", schedule=schedule), version)


check_access_keys()
check_power_user()
check_tokens_of_the_aws_cli()
check_volumes_and_backups()
