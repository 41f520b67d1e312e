"""Serializes requests and parses responses with botocore, for `query.rs`.

For each service, prints one line with its model and one case per operation, then reads one line with the responses.
"""

import base64
import datetime
import itertools
import json
import sys

from botocore import loaders, model, parsers, serialize, utils

# SimpleDB has flattened lists and maps and renamed members, and SNS has blobs and renamed map entries.
SERVICES = ["iam", "sts", "elbv2", "elb", "autoscaling", "cloudformation", "cloudwatch", "sns", "sdb"]
TEXTS = ["plain", "a+b c%2F&d=e.f", "<x a='1'>&amp;\"]]>", " line\r\nend\n", "gr\u00f6\u00dfe \u0085\U0001f600", ""]
DEPTH_MAX = 6
counter = itertools.count()


def sample(shape, depth=0):
    """Returns a value of the shape in which every member is set."""
    number = next(counter)
    kind = shape.type_name
    if kind == "structure":
        members = list(shape.members.items())[: 1 if shape.is_tagged_union else None]
        values = {name: sample(member, depth + 1) for name, member in members if depth < DEPTH_MAX}
        # A form cannot represent an empty structure.
        return {name: value for name, value in values.items() if value is not None} or None
    if kind == "list":
        # With eleven elements, numerical and lexical order differ. An empty flattened list has no XML.
        size = 11 if shape.member.type_name == "string" and number % 3 == 0 else 1 + number % 2
        if number % 7 == 0 and not shape.serialization.get("flattened"):
            return []
        return [value for value in (sample(shape.member, depth + 1) for _ in range(size)) if value is not None] or None
    if kind == "map":
        entries = {f"key.{index} &": sample(shape.value, depth + 1) for index in range(2)}
        return {key: value for key, value in entries.items() if value is not None} or None
    if kind == "timestamp":
        return datetime.datetime.fromtimestamp(1_700_000_000 + number + number % 4 / 4, datetime.timezone.utc)
    return {
        "string": TEXTS[number % len(TEXTS)],
        "blob": bytes([0, 251, 255, number % 256]),
        "boolean": number % 2 == 0,
        "integer": -number,
        "long": number + 2**53,
        "float": number + 0.5,
        "double": number + 0.25,
    }[kind]


def to_document(value):
    return base64.b64encode(value).decode() if isinstance(value, bytes) else value.timestamp()


for name in SERVICES:
    description = loaders.Loader().load_service_model(name, "service-2")
    service = model.ServiceModel(description)
    operations = [service.operation_model(operation) for operation in service.operation_names]
    cases = []
    for operation in operations:
        request, response = ((shape and sample(shape)) or {} for shape in (operation.input_shape, operation.output_shape))
        form = serialize.QuerySerializer().serialize_to_request(request, operation)["body"]
        form = utils.percent_encode_sequence(form)
        cases.append({"operation": operation.name, "input": request, "form": form, "output": response})
    print(json.dumps({"model": description, "cases": cases}, default=to_document), flush=True)
    for operation, case, xml in zip(operations, cases, json.loads(sys.stdin.buffer.readline()), strict=True):
        response = {"status_code": 200, "headers": {}, "body": xml.encode()}
        parsed = parsers.QueryParser().parse(response, operation.output_shape)
        assert parsed.pop("ResponseMetadata")["RequestId"] == "id-1", xml
        assert parsed == case["output"], f"{operation.name}:\n{xml}\n{parsed}\n{case['output']}"
