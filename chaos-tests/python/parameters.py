"""Uses Parameter Store with boto3. Every assertion also holds for moto, an independent emulator."""

import boto3
from botocore.exceptions import ClientError

ssm = boto3.client("ssm")
PEM = "-----BEGIN KEY-----\n$ecret \u00e9\n-----END KEY-----\n"


def error_of(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


tags = [{"Key": "team", "Value": "red"}]
assert ssm.put_parameter(Name="/shop/db/key", Type="SecureString", Value=PEM, Tags=tags)["Version"] == 1
assert ssm.get_parameter(Name="/shop/db/key", WithDecryption=True)["Parameter"]["Value"] == PEM
assert ssm.get_parameter(Name="/shop/db/key")["Parameter"]["Value"] != PEM
assert error_of(ssm.put_parameter, Name="/shop/db/key", Type="String", Value="x") == "ParameterAlreadyExists"
assert error_of(ssm.get_parameter, Name="/shop/missing") == "ParameterNotFound"
assert error_of(ssm.get_parameter, Name="/shop/db/key:7") == "ParameterVersionNotFound"
assert error_of(ssm.put_parameter, Name="ssm-x", Type="String", Value="x") == "ValidationException"

names = [f"/shop/hosts/{number:02}" for number in range(12)]
for name in names:
    ssm.put_parameter(Name=name, Type="StringList", Value="a,b")
pages = list(ssm.get_paginator("get_parameters_by_path").paginate(Path="/shop/hosts"))
assert [len(page["Parameters"]) for page in pages] == [10, 2], pages
assert [each["Name"] for page in pages for each in page["Parameters"]] == names

assert ssm.put_parameter(Name=names[0], Value="c", Overwrite=True)["Version"] == 2
assert ssm.label_parameter_version(Name=names[0], ParameterVersion=1, Labels=["live", "1st"])["InvalidLabels"] == ["1st"]
found = ssm.get_parameters(Names=[f"{names[0]}:live", "missing"])
assert [each["Value"] for each in found["Parameters"]] == ["a,b"] and found["InvalidParameters"] == ["missing"], found
history = ssm.get_parameter_history(Name=names[0])["Parameters"]
assert [(each["Version"], each["Type"], each["Labels"]) for each in history] == [
    (1, "StringList", ["live"]),
    (2, "StringList", []),
], history
assert ssm.unlabel_parameter_version(Name=names[0], ParameterVersion=1, Labels=["live"])["RemovedLabels"] == ["live"]

key = {"ResourceType": "Parameter", "ResourceId": "/shop/db/key"}
(described,) = ssm.describe_parameters(ParameterFilters=[{"Key": "tag:team", "Values": ["red"]}])["Parameters"]
assert (described["KeyId"], described["Tier"], described["DataType"]) == ("alias/aws/ssm", "Standard", "text"), described
assert ssm.get_parameter(Name="/shop/db/key")["Parameter"]["ARN"].endswith(":parameter/shop/db/key")
assert described["LastModifiedDate"].year >= 2025, described
ssm.add_tags_to_resource(**key, Tags=[{"Key": "env", "Value": "test"}])
ssm.remove_tags_from_resource(**key, TagKeys=["team"])
assert ssm.list_tags_for_resource(**key)["TagList"] == [{"Key": "env", "Value": "test"}]

assert ssm.delete_parameters(Names=[names[0], "missing"])["InvalidParameters"] == ["missing"]
ssm.delete_parameter(Name=names[1])
assert error_of(ssm.delete_parameter, Name=names[1]) == "ParameterNotFound"
