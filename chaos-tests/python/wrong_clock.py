"""Checks that a master whose clock is 50 minutes ahead answers with the majority's time.

    wrong_clock.py BARQUE DEV_JSON
"""

import datetime
import json
import pathlib
import subprocess
import sys
import unittest

import boto3
from botocore.exceptions import ClientError
from ecs_client import ecs, register, tasks, until

BARQUE = sys.argv[1]
DEV = json.loads(pathlib.Path(sys.argv[2]).read_text())
TOLERANCE = datetime.timedelta(minutes=20)


def now():
    return datetime.datetime.now(datetime.timezone.utc)


def run_with_role(name, trusted_until):
    """Calls RunTask, which checks the trust policy even though no simulated instance supports task roles."""
    statement = {
        "Effect": "Allow",
        "Action": "sts:AssumeRole",
        "Principal": {"Service": "ecs-tasks.amazonaws.com"},
        "Condition": {"DateLessThan": {"aws:CurrentTime": trusted_until.strftime("%Y-%m-%dT%H:%M:%SZ")}},
    }
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    role = boto3.client("iam").create_role(RoleName=name, AssumeRolePolicyDocument=policy)["Role"]

    ecs.run_task(taskDefinition=register("job", ["x"]), overrides={"taskRoleArn": role["Arn"]})


class WrongClock(unittest.TestCase):
    def test_registry_token_lasts_twelve_hours(self):
        expires_at = boto3.client("ecr").get_authorization_token()["authorizationData"][0]["expiresAt"]
        self.assertAlmostEqual(expires_at, now() + datetime.timedelta(hours=12), delta=TOLERANCE)

    def test_short_protection_is_reported(self):
        ecs.create_service(serviceName="web", taskDefinition=register("web", ["x"]), desiredCount=1)
        until("the service has a task", lambda: tasks(serviceName="web"), 60)

        arns = ecs.list_tasks(serviceName="web")["taskArns"]
        updated = ecs.update_task_protection(cluster="default", tasks=arns, protectionEnabled=True, expiresInMinutes=20)
        self.assertTrue(updated["protectedTasks"][0]["protectionEnabled"], updated)

    def test_trust_policy_expires_on_time(self):
        run_with_role("valid", now() + TOLERANCE)

        with self.assertRaisesRegex(ClientError, "assume"):
            run_with_role("expired", now() - TOLERANCE)

    def test_audit_records_are_not_in_the_future(self):
        ecs.create_cluster(clusterName="audited")

        environment = {"BARQUE_ENDPOINT": ",".join(DEV["grpc"]), "BARQUE_IDENTITY": DEV["identity"]}
        output = subprocess.check_output([BARQUE, "audit", "export"], env=environment, text=True)
        records = [json.loads(line) for line in output.splitlines()]
        latest_ms = max(record["at_ms"] for record in records)
        self.assertLess(latest_ms / 1000, (now() + TOLERANCE).timestamp())


unittest.main(argv=sys.argv[:1])
