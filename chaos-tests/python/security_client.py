"""Shared helpers of the security scripts: users with policies, the CLI, and the master's resource use.

The scripts take the arguments BARQUE and DEV_JSON, of an installation with TLS and one master.
"""

import json
import os
import pathlib
import subprocess
import sys

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

BARQUE, DEV_FILE = sys.argv[1], pathlib.Path(sys.argv[2])
DEV = json.loads(DEV_FILE.read_text())
AUTHORITY = DEV_FILE.with_name("authority.pem")
CONFIG = Config(retries={"total_max_attempts": 1}, parameter_validation=False, read_timeout=120)
ACCOUNT = boto3.client("sts").get_caller_identity()["Account"]
MIB = 1 << 20


def arn(service, resource):
    return f"arn:aws:{service}:{'' if service == 'iam' else DEV['region']}:{ACCOUNT}:{resource}"


def statement(effect, action, resource="*", **members):
    return {"Effect": effect, "Action": action, **({} if "NotResource" in members else {"Resource": resource}), **members}


def allow(action, resource="*", **members):
    return statement("Allow", action, resource, **members)


def deny(action, resource="*", **members):
    return statement("Deny", action, resource, **members)


def document(statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def error_code(call, **arguments):
    """Returns the code of the error with which a call fails, or None."""
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def is_denied(call, **arguments):
    return error_code(call, **arguments) in ("AccessDenied", "AccessDeniedException", "UnauthorizedOperation")


class Caller:
    """A principal with an access key and an operator certificate."""

    def __init__(self, session, identity=None):
        self.session, self.identity, self.clients = session, identity, {}

    def __getitem__(self, service):
        if service not in self.clients:
            self.clients[service] = self.session.client(service, config=CONFIG)
        return self.clients[service]

    def command(self, *arguments):
        """Returns the arguments of `subprocess` for a command of the CLI."""
        environment = {"BARQUE_ENDPOINT": ",".join(DEV["grpc"]), "BARQUE_IDENTITY": str(self.identity)}
        return {"args": [BARQUE, *map(str, arguments)], "env": environment, "text": True}

    def run(self, *arguments):
        return subprocess.run(**self.command(*arguments), capture_output=True, stdin=subprocess.DEVNULL, timeout=120)

    def barque(self, *arguments):
        """Returns the output of a command that must succeed."""
        result = self.run(*arguments)
        assert result.returncode == 0, (arguments, result.stderr)
        return result.stdout

    def is_refused(self, *arguments):
        return "not authorized" in self.run(*arguments).stderr

    def assume(self, role, **arguments):
        issued = self["sts"].assume_role(RoleArn=role, RoleSessionName="test", **arguments)["Credentials"]
        return Caller(boto3.Session(issued["AccessKeyId"], issued["SecretAccessKey"], issued["SessionToken"]))


root = Caller(boto3.Session(), DEV["identity"])


def certificate(name, *options):
    path = DEV_FILE.with_name(f"operator-{name}{len(options)}.pem")
    path.write_text(root.barque("authority", "operator", name, "--authority", AUTHORITY, *options))
    return path


def user(name, *statements, tags=()):
    iam = root["iam"]
    iam.create_user(UserName=name, Tags=list(tags))
    if statements:
        iam.put_user_policy(UserName=name, PolicyName="test", PolicyDocument=document(statements))
    key = iam.create_access_key(UserName=name)["AccessKey"]
    return Caller(boto3.Session(key["AccessKeyId"], key["SecretAccessKey"]), certificate(name))


def role(name):
    """Creates a role that may do everything and that every principal may assume, and returns its ARN."""
    trust = document([{"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "sts:AssumeRole"}])
    created = root["iam"].create_role(RoleName=name, AssumeRolePolicyDocument=trust)
    root["iam"].put_role_policy(RoleName=name, PolicyName="all", PolicyDocument=document([allow("*")]))
    return created["Role"]["Arn"]


class Usage:
    """Measures the master's CPU time and the rise of its peak memory during a `with` block."""

    def __init__(self):
        self.process = pathlib.Path(f"/proc/{DEV['masters'][0]['pid']}")

    def memory(self, field):
        status = dict(line.split(":", 1) for line in (self.process / "status").read_text().splitlines())
        return int(status[field].split()[0]) * 1024

    def cpu(self):
        fields = (self.process / "stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def __enter__(self):
        (self.process / "clear_refs").write_text("5")
        self.start = self.memory("VmRSS") - self.memory("RssFile"), self.memory("RssFile"), self.cpu()
        return self

    def __exit__(self, *_):
        anonymous, _, cpu = self.start
        # Code that runs for the first time is read from the binary, which is no cost of the request.
        self.growth_bytes = self.memory("VmHWM") - self.memory("RssFile") - anonymous
        self.cpu_s = self.cpu() - cpu
