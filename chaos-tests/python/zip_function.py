"""Creates the function `empty` from a zip file."""

import io
import json
import zipfile

import boto3

statement = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "lambda.amazonaws.com"}}
policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
role = boto3.client("iam").create_role(RoleName="empty", AssumeRolePolicyDocument=policy)["Role"]["Arn"]

code = io.BytesIO()
with zipfile.ZipFile(code, "w") as archive:
    archive.writestr("main.py", "")

boto3.client("lambda").create_function(
    FunctionName="empty", Role=role, Runtime="python3.13", Handler="main.run", Code={"ZipFile": code.getvalue()}
)
