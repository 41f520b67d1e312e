"""Checks that botocore can parse the error for an unsupported operation in every protocol."""

import boto3
from botocore import parsers, serialize
from botocore.exceptions import ClientError


def check(client, method, operation, code):
    try:
        getattr(client, method)()
        raise AssertionError(f"{operation} succeeded")
    except ClientError as error:
        details, metadata = error.response["Error"], error.response["ResponseMetadata"]
        assert (metadata["HTTPStatusCode"], details["Code"]) == (400, code), error.response
        assert operation in details["Message"] and metadata["RetryAttempts"] == 0, error.response


for service, *case in [
    ("ssm", "list_documents", "ListDocuments", "UnknownOperationException"),
    ("sqs", "list_queues", "ListQueues", "UnknownOperationException"),
    ("sts", "get_session_token", "GetSessionToken", "InvalidAction"),
    ("rds", "describe_db_instances", "DescribeDBInstances", "InvalidAction"),
    ("ec2", "describe_hosts", "DescribeHosts", "UnsupportedOperation"),
    ("batch", "describe_job_queues", "POST /v1/describejobqueues", "UnknownOperationException"),
    ("route53", "list_hosted_zones", "GET /2013-04-01/hostedzone", "InvalidAction"),
    ("s3", "list_buckets", "GET /", "InvalidAction"),
]:
    check(boto3.client(service), *case)

# botocore prefers JSON where a service also supports rpcv2Cbor, which Terraform uses for CloudWatch.
# In both protocols, it asks for the error codes of awsQuery.
client = boto3.client("cloudwatch")
client._serializer = serialize.create_serializer("smithy-rpc-v2-cbor")
client._endpoint._response_parser_factory.create_parser = lambda _: parsers.RpcV2CBORParser()
check(client, "list_metric_streams", "ListMetricStreams", "InvalidAction")
