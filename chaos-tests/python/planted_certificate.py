"""Imports a self-signed certificate with the tag of sites. Arguments: its domain, and its lifetime in days."""

import subprocess
import sys

import boto3

command = f"openssl req -x509 -newkey rsa:2048 -nodes -days {sys.argv[2]} -keyout - -subj /CN={sys.argv[1]} -addext subjectAltName=DNS:{sys.argv[1]}"
key, marker, rest = subprocess.check_output(command.split(), stderr=subprocess.DEVNULL).partition(b"-----BEGIN CERTIFICATE")
boto3.client("acm").import_certificate(Certificate=marker + rest, PrivateKey=key, Tags=[{"Key": "barque:site", "Value": "true"}])
