"""Requests a certificate. Argument: its domain."""

import sys

import boto3

boto3.client("acm").request_certificate(DomainName=sys.argv[1])
