"""Manages the default certificate of the HTTPS listener that serves a domain, as an operator would.

Usage: default_certificate.py import|check DOMAIN
"""

import subprocess
import sys

import boto3

action, domain = sys.argv[1:]
acm = boto3.client("acm")
elb = boto3.client("elbv2")


def find_listener():
    for balancer in elb.describe_load_balancers()["LoadBalancers"]:
        for listener in elb.describe_listeners(LoadBalancerArn=balancer["LoadBalancerArn"])["Listeners"]:
            rules = elb.describe_rules(ListenerArn=listener["ListenerArn"])["Rules"]
            if any(domain in condition["HostHeaderConfig"]["Values"] for rule in rules for condition in rule["Conditions"]):
                return listener
    sys.exit(f"no listener serves {domain}")


listener = find_listener()
if action == "import":
    command = f"openssl req -x509 -newkey rsa:2048 -nodes -keyout - -subj /CN={domain} -addext subjectAltName=DNS:{domain}"
    key, marker, rest = subprocess.check_output(command.split(), stderr=subprocess.DEVNULL).partition(b"-----BEGIN CERTIFICATE")
    arn = acm.import_certificate(Certificate=marker + rest, PrivateKey=key)["CertificateArn"]
    elb.modify_listener(ListenerArn=listener["ListenerArn"], Certificates=[{"CertificateArn": arn}])
else:
    certificate = acm.describe_certificate(CertificateArn=listener["Certificates"][0]["CertificateArn"])["Certificate"]
    assert certificate["Type"] == "IMPORTED", certificate
