"""Fuzzes the sizes of requests, and checks the memory and the CPU time that a refusal takes.

    request_sizes.py BARQUE DEV_JSON SEED ROUNDS

Each round takes an example call and enlarges several of its members at once, up to a body of 1 MB. The callers have
no policy, or policies that allow nothing in effect and are costly to match.
"""

import json
import pathlib
import random
import re
import sys

from botocore import xform_name
from botocore.exceptions import BotoCoreError
from security_client import MIB, Usage, allow, deny, error_code, root, user

CORPUS = pathlib.Path(__file__).parents[2] / "crates/dev/fuzz/corpus"
CLIENTS = {"elasticloadbalancing": "elbv2", "elasticloadbalancing@2012-06-01": "elb"}
BODY_BYTES_MAX = 1_000_000
GROWTH_BYTES_MAX = 20 * MIB
# A refusal may take as much CPU time as this many small calls, which are measured in the same run.
REFERENCE_CALLS = 1000


def placeholder(match):
    """Returns a well-formed value, so that validation does not end the call before its permissions are derived."""
    prefix = {"GroupId": "sg", "RouteTableId": "rtb", "SubnetId": "subnet", "VpcId": "vpc"}.get(match[1])
    return f"{prefix}-{'0' * 17}" if prefix else "x"


def examples():
    """Yields the client, the operation and the input of each example call that has a member to enlarge."""
    for file, prefix in (("services.txt", ""), ("aws.txt", "ecs:")):
        for line in (CORPUS / file).read_text().splitlines():
            action, _, text = (prefix + line).partition("\\n")
            service, _, operation = action.partition(":")
            try:
                arguments = json.loads(re.sub(r"\$\{(\w+)\}", placeholder, text.replace("\\\\", "\\")))
            except ValueError:
                continue
            if isinstance(arguments, dict) and arguments:
                yield CLIENTS.get(service, service), xform_name(operation), arguments


def places(value):
    """Yields the container and the key of each string and list in a value, innermost first."""
    members = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, member in members:
        yield from places(member)
        if member and isinstance(member, (str, list)):
            yield value, key


def vary(value, number):
    """Returns a copy whose strings end in a number, so that the elements of a list differ."""
    if isinstance(value, dict):
        return {key: vary(member, number) for key, member in value.items()}
    return value[:-3] + f"{number:03x}" if isinstance(value, str) and len(value) > 8 else value


def enlarge(arguments, rng, counts):
    arguments = json.loads(json.dumps(arguments))
    for container, key in list(places(arguments)):
        original = container[key]
        if isinstance(original, list):
            count = rng.choice(counts)
            count = min(count, 1 + BODY_BYTES_MAX // len(json.dumps(original[0])))
            container[key] = [vary(original[0], number) for number in range(count)]
        elif str(key).lower() in ("key", "value") and len(counts) == 1:
            container[key] = original + "a" * 100
        elif len(counts) > 1 and rng.random() < 0.3:
            container[key] = original + "a" * rng.choice([100, 250, 2000, 100_000])
        if len(json.dumps(arguments)) > BODY_BYTES_MAX // 2:
            container[key] = original
    return arguments


def callers():
    pattern = "*" + "a" * 600 + "b"
    keys = ["aws:TagKeys", "aws:RequestTag/team"]
    costly = [deny("*", Condition={"ForAnyValue:StringLike": {key: pattern}}) for key in keys]
    nothing = allow("*", "arn:aws:ecs:*:*:cluster/" + "*" + "a" * 200 + "b")
    return [user("without-policy"), user("with-costly-policy", nothing, *costly)]


seed, rounds = int(sys.argv[3]), int(sys.argv[4])
rng = random.Random(seed)
calls = list(examples())
lists = [call for call in calls if sum(isinstance(container[key], list) for container, key in places(call[2])) > 1]
users = callers()
with Usage() as reference:
    for _ in range(REFERENCE_CALLS):
        root["ecs"].list_clusters()

sent, worst_bytes, worst_s = 0, 0, 0
# Every call with several lists comes first, because their lengths can multiply.
plan = [(call, [count]) for call in lists for count in (50, 1000)]
plan += [(call, [1, 10, 50, 100, 1000, 10_000]) for call in lists + rng.choices(calls, k=rounds)]
for (service, operation, arguments), counts in plan:
    enlarged = enlarge(arguments, rng, counts)
    for caller in users:
        with Usage() as usage:
            try:
                code = error_code(getattr(caller[service], operation), **enlarged)
            except (AttributeError, BotoCoreError, KeyError, TypeError, ValueError):
                # Some examples are malformed on purpose, and the SDK cannot encode them.
                break
        sent += 1
        worst_bytes, worst_s = max(worst_bytes, usage.growth_bytes), max(worst_s, usage.cpu_s)
        described = f"seed {seed}: {service} {operation} {code}: {json.dumps(enlarged):.300}"
        assert usage.growth_bytes <= GROWTH_BYTES_MAX, f"{usage.growth_bytes // MIB} MiB; {described}"
        assert usage.cpu_s <= reference.cpu_s, f"{usage.cpu_s} s against {reference.cpu_s} s; {described}"

assert sent > rounds, sent
calls_equivalent = worst_s / reference.cpu_s * REFERENCE_CALLS
print(f"{sent} requests; at most {worst_bytes / MIB:.1f} MiB and the CPU time of {calls_equivalent:.0f} small calls")
