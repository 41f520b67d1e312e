"""Subscribes receivers at 10.0.0.1 and a function to topics, and publishes to them from a program, a rule and a lifecycle hook.

Argument: the directory of `internet.py`, whose server certificate the masters trust.
"""

import base64
import http.server
import json
import os
import queue
import ssl
import sys
import threading
import urllib.request

import boto3
import function_image
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from ecs_client import until

SIGNED = ["Message", "MessageId", "Subject", "SubscribeURL", "Timestamp", "Token", "TopicArn", "Type"]
sns, iam, events, functions, logs = map(boto3.client, ["sns", "iam", "events", "lambda", "logs"])


def get(url):
    return urllib.request.urlopen(url, context=ssl.create_default_context(cafile=os.environ["AWS_CA_BUNDLE"])).read()


class Receiver:
    """An endpoint that is subscribed to a topic of its own, and has confirmed that through the link."""

    def __init__(self, name, protocol="http", credentials=""):
        requests = self.requests = queue.Queue()

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                requests.put((self.headers, json.loads(self.rfile.read(int(self.headers["Content-Length"])))))
                self.send_response(200)
                self.end_headers()

        server = http.server.HTTPServer(("10.0.0.1", 0), Handler)
        if protocol == "https":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(f"{sys.argv[1]}/server.pem", f"{sys.argv[1]}/server.key")
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()

        self.port = server.server_port
        self.topic = sns.create_topic(Name=name)["TopicArn"]
        sns.subscribe(TopicArn=self.topic, Protocol=protocol, Endpoint=f"{protocol}://{credentials}10.0.0.1:{self.port}/")
        assert b"SubscriptionArn" in get(self.receive()["SubscribeURL"])

    def receive(self):
        """Returns the next message, whose signature it verifies."""
        self.headers, message = self.requests.get(timeout=60)
        key = x509.load_pem_x509_certificate(get(message["SigningCertURL"])).public_key()
        text = "".join(f"{name}\n{message[name]}\n" for name in SIGNED if name in message)
        key.verify(base64.b64decode(message["Signature"]), text.encode(), ec.ECDSA(hashes.SHA256()))
        return message


def role(name, principal, action):
    def policy(**statement):
        return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})

    trust = policy(Action="sts:AssumeRole", Principal={"Service": principal})
    arn = iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.put_role_policy(RoleName=name, PolicyName="own", PolicyDocument=policy(Action=action, Resource="*"))
    return arn


def last_failure(subscription):
    def read():
        return sns.get_subscription_attributes(SubscriptionArn=subscription)["Attributes"].get("barque:LastFailure")

    return until("the delivery has failed", read, timeout_s=60)


def test_large_message_over_http():
    receiver = Receiver("plain")
    text = "é" * 100_000
    sns.publish(TopicArn=receiver.topic, Subject="Large", Message=text)
    assert receiver.receive()["Message"] == text


def test_https_with_a_password():
    receiver = Receiver("secure", "https", "ann:p%40ss@")
    sns.publish(TopicArn=receiver.topic, Message="secret")
    assert receiver.receive()["Message"] == "secret"
    assert receiver.headers["Authorization"] == f"Basic {base64.b64encode(b'ann:p@ss').decode()}"

    # The name resolves to the receiver, but is not in its certificate.
    endpoint = f"https://ns.example.com:{receiver.port}/"
    wrong = sns.subscribe(TopicArn=receiver.topic, Protocol="https", Endpoint=endpoint, ReturnSubscriptionArn=True)
    assert "certificate" in last_failure(wrong["SubscriptionArn"])
    assert receiver.requests.empty()


def test_function():
    code = {"Code": {"ImageUri": function_image.push()}, "PackageType": "Image", "ImageConfig": {"Command": ["builtin.handle"]}}
    execution_role = role("function", "lambda.amazonaws.com", ["logs:*", "ecr:*"])
    arn = functions.create_function(FunctionName="pager", Role=execution_role, Timeout=60, MemorySize=256, **code)["FunctionArn"]
    topic = sns.create_topic(Name="functions")["TopicArn"]
    subscription = sns.subscribe(TopicArn=topic, Protocol="lambda", Endpoint=arn)["SubscriptionArn"]

    sns.publish(TopicArn=topic, Message="denied")
    assert "lambda:InvokeFunction" in last_failure(subscription)

    permission = {"Action": "lambda:InvokeFunction", "Principal": "sns.amazonaws.com", "SourceArn": topic}
    functions.add_permission(FunctionName="pager", StatementId="topic", **permission)
    sns.publish(TopicArn=topic, Message="allowed")

    def is_logged():
        try:
            return logs.filter_log_events(logGroupName="/aws/lambda/pager", filterPattern='"aws:sns" "allowed"')["events"]
        except logs.exceptions.ResourceNotFoundException:
            return None

    until("the function has received the message", is_logged, timeout_s=120)


def test_rule_and_its_dead_letters():
    target = Receiver("orders")
    letters = Receiver("letters")
    missing = target.topic.replace(":sns:", ":lambda:").replace("orders", "function:missing")
    events.put_rule(Name="orders", EventPattern='{"source": ["shop"]}')
    targets = [{"Id": "topic", "Arn": target.topic}, {"Id": "broken", "Arn": missing, "DeadLetterConfig": {"Arn": letters.topic}}]
    assert events.put_targets(Rule="orders", Targets=targets)["FailedEntryCount"] == 0

    events.put_events(Entries=[{"Source": "shop", "DetailType": "Order", "Detail": '{"id": 1}'}])
    event = json.loads(target.receive()["Message"])
    letter = letters.receive()
    assert event["detail"] == {"id": 1} and json.loads(letter["Message"]) == event, (event, letter)
    assert letter["MessageAttributes"]["TARGET_ARN"]["Value"] == missing


def test_lifecycle_hook():
    receiver = Receiver("launches")
    scaling = boto3.client("autoscaling")
    boto3.client("ec2").create_launch_template(LaunchTemplateName="workers", LaunchTemplateData={"InstanceType": "t3.medium"})
    hook = {"LifecycleHookName": "up", "LifecycleTransition": "autoscaling:EC2_INSTANCE_LAUNCHING"}
    hook |= {"NotificationTargetARN": receiver.topic, "RoleARN": role("hook", "autoscaling.amazonaws.com", "sns:Publish")}
    group = {"LaunchTemplate": {"LaunchTemplateName": "workers"}, "AvailabilityZones": ["us-east-1a"], "MinSize": 1, "MaxSize": 1}
    scaling.create_auto_scaling_group(AutoScalingGroupName="workers", LifecycleHookSpecificationList=[hook], **group)

    message = json.loads(receiver.receive()["Message"])
    action = {name: message[name] for name in ["AutoScalingGroupName", "LifecycleHookName", "LifecycleActionToken"]}
    scaling.complete_lifecycle_action(LifecycleActionResult="CONTINUE", **action)


test_large_message_over_http()
test_https_with_a_password()
test_rule_and_its_dead_letters()
test_lifecycle_hook()
test_function()
