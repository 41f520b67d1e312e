"""Receives OTLP/HTTP traces and decodes them with OpenTelemetry's own protobuf definitions.

Prints its address as the first line. GET returns all spans as JSON. Runs until standard input closes.
"""

import json
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

spans = []


def strings(attributes):
    return {attribute.key: attribute.value.string_value for attribute in attributes}


def decode(body):
    for resource in ExportTraceServiceRequest.FromString(body).resource_spans:
        for scope in resource.scope_spans:
            for span in scope.spans:
                assert 0 < span.start_time_unix_nano <= span.end_time_unix_nano
                yield {
                    "name": span.name,
                    "trace": span.trace_id.hex(),
                    "id": span.span_id.hex(),
                    "parent": span.parent_span_id.hex(),
                    "links": [link.trace_id.hex() for link in span.links],
                    "error": span.status.message,
                    "attributes": strings(resource.resource.attributes) | strings(span.attributes),
                }


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        assert (self.path, self.headers["content-type"]) == ("/v1/traces", "application/x-protobuf")
        spans.extend(list(decode(self.rfile.read(int(self.headers["content-length"])))))
        self.respond(b"")

    def do_GET(self):
        self.respond(json.dumps(spans[:]).encode())

    def respond(self, body):
        self.send_response(200)
        self.send_header("content-length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
print("%s:%s" % server.server_address, flush=True)
sys.stdin.read()
