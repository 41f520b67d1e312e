"""Measures the ingestion and search of log events, and the memory of an idle master.

    cargo xtask bench logs [--events 1000000] [--batch 1000] [--clients 60] [--masters 3] [--baseline OLD_BARQUE]

It requires boto3. The requests are prepared and signed before the clock starts, so that the client takes little of the
CPU that it shares with the masters. Messages are JSON of about 150 bytes.
"""

import argparse
import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import random
import re
import statistics
import time

import boto3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from launcher import Launcher

GROUP = "/bench"
SETTLE_SECONDS = 5
# One event in this many is an error.
ERROR_INTERVAL = 10_000


@contextlib.contextmanager
def installation(binary, options):
    with Launcher() as launcher:
        dev = launcher.dev(binary, masters=options.masters, ports_from=options.ports_from)
        time.sleep(SETTLE_SECONDS)
        yield dev


def memory_mib(dev, field="VmRSS"):
    statuses = [pathlib.Path(f"/proc/{master['pid']}/status").read_text() for master in dev["masters"]]
    return max(int(re.search(rf"{field}:\s+(\d+) kB", status)[1]) for status in statuses) / 1024


def cpu_seconds(dev):
    stats = [pathlib.Path(f"/proc/{master['pid']}/stat").read_text().rsplit(")", 1)[1].split() for master in dev["masters"]]
    return sum(int(stat[11]) + int(stat[12]) for stat in stats) / os.sysconf("SC_CLK_TCK")


def client(dev, master):
    keys = {"aws_access_key_id": dev["access_key_id"], "aws_secret_access_key": dev["secret_access_key"]}
    return boto3.client("logs", endpoint_url=master["aws"], region_name=dev["region"], **keys)


def event(number, timestamp):
    fields = {
        "level": "ERROR" if number % ERROR_INTERVAL == 0 else "INFO",
        "request": f"{random.getrandbits(128):032x}",
        "method": "GET",
        "path": f"/api/orders/{random.randrange(10**6)}",
        "status": 500 if number % ERROR_INTERVAL == 0 else 200,
        "duration_ms": random.randrange(500),
    }
    return {"timestamp": timestamp, "message": json.dumps(fields)}


def prepare(dev, options):
    """Returns the address and the signed requests of each client. Each client writes to its own stream."""
    plans = [(dev["masters"][index % options.masters]["aws"], []) for index in range(options.clients)]
    signer = SigV4Auth(Credentials(dev["access_key_id"], dev["secret_access_key"]), "logs", dev["region"])
    headers = {"X-Amz-Target": "Logs_20140328.PutLogEvents", "Content-Type": "application/x-amz-json-1.1"}
    start_ms = int(time.time() * 1000) - options.events // 100
    for index, first in enumerate(range(0, options.events, options.batch)):
        url, requests = plans[index % options.clients]
        numbers = range(first, min(first + options.batch, options.events))
        events = [event(number, start_ms + number // 100) for number in numbers]
        body = json.dumps({"logGroupName": GROUP, "logStreamName": str(index % options.clients), "logEvents": events})
        request = AWSRequest("POST", url + "/", headers, body.encode())
        signer.add_auth(request)
        requests.append((request.data, dict(request.headers)))
    return plans


def send(url, requests):
    """Returns the number of throttled attempts."""
    connection, throttled = http.client.HTTPConnection(url.removeprefix("http://")), 0
    for body, headers in requests:
        while True:
            connection.request("POST", "/", body, headers)
            response = connection.getresponse()
            text = response.read()
            if response.status == 200:
                break
            assert b"Throttling" in text, text
            throttled += 1
            time.sleep(0.1)
    return throttled


def probe(writer, reader):
    """Returns the time from sending an event to one master until another has returned it."""
    stream, start = {"logGroupName": GROUP, "logStreamName": "probe"}, time.monotonic()
    writer.put_log_events(**stream, logEvents=[{"timestamp": int(time.time() * 1000), "message": str(start)}])
    assert reader.get_log_events(**stream, limit=1)["events"][0]["message"] == str(start)
    return time.monotonic() - start


def ingest(dev, options, writer, reader):
    writer.create_log_group(logGroupName=GROUP)
    for name in ["probe", *map(str, range(options.clients))]:
        writer.create_log_stream(logGroupName=GROUP, logStreamName=name)
    plans, delays = prepare(dev, options), []
    with concurrent.futures.ThreadPoolExecutor(options.clients) as pool:
        start, cpu_start = time.monotonic(), cpu_seconds(dev)
        senders = [pool.submit(lambda plan: (send(*plan), time.monotonic()), plan) for plan in plans]
        while not delays or concurrent.futures.wait(senders, timeout=0.2).not_done:
            delays.append(probe(writer, reader))
    throttled, ends = zip(*(sender.result() for sender in senders))
    cpu_us = (cpu_seconds(dev) - cpu_start) / options.events * 1e6
    print(f"ingestion: {options.events / (max(ends) - start):,.0f} events/s (target: 100,000)")
    print(f"  {cpu_us:.1f} µs of the masters' CPU per event, {sum(throttled)} throttled calls")
    print(f"readable under load after: median {statistics.median(delays):.2f} s, maximum {max(delays):.2f} s (target: 1 s)")


def search(options, reader):
    for pattern in ["ERROR", "%ERR[A-Z]+%", '{ $.level = "ERROR" }', "{ $.status >= 500 }"]:
        start = time.monotonic()
        pages = reader.get_paginator("filter_log_events").paginate(logGroupName=GROUP, filterPattern=pattern)
        found = sum(len(page["events"]) for page in pages)
        assert found == len(range(0, options.events, ERROR_INTERVAL)), found
        print(f"filter {pattern:24} over {options.events:,} events: {time.monotonic() - start:.2f} s (target: 1 s per million)")


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("barque", help="built by xtask, unless you pass --barque PATH")
    parser.add_argument("--baseline", help="path of an earlier binary, whose idle memory is compared")
    for option, default in {"events": 1_000_000, "batch": 1000, "clients": 60, "masters": 3, "ports-from": 17010}.items():
        parser.add_argument(f"--{option}", type=int, default=default)
    options = parser.parse_args()
    with installation(options.barque, options) as dev:
        idle_mib = memory_mib(dev)
        print(f"idle master: {idle_mib:.1f} MiB")
        writer, reader = client(dev, dev["masters"][0]), client(dev, dev["masters"][-1])
        ingest(dev, options, writer, reader)
        search(options, reader)
        stored = writer.describe_log_groups()["logGroups"][0]["storedBytes"]
        print(f"stored: {stored / options.events:.0f} bytes per event; peak of a master: {memory_mib(dev, 'VmHWM'):.0f} MiB")
    if options.baseline:
        with installation(options.baseline, options) as dev:
            print(f"idle master relative to the baseline: {idle_mib - memory_mib(dev):+.1f} MiB (target: at most 15)")


main()
