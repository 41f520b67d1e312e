"""Makes a full, verified TLS handshake and a request with each address in turn, without retries, and counts the failures.

Arguments: the file of trusted certificates, the domain and its addresses. Each line on standard input is answered with a line of
JSON that has the totals so far.
"""

import itertools
import json
import select
import socket
import ssl
import sys

trust, domain, *addresses = sys.argv[1:]
context = ssl.create_default_context(cafile=trust)
handshakes = 0
errors = []
serials = set()

for address in itertools.cycle(addresses):
    handshakes += 1
    try:
        with context.wrap_socket(socket.create_connection((address, 443), 10), server_hostname=domain) as stream:
            serials.add(stream.getpeercert()["serialNumber"])
            stream.sendall(f"GET / HTTP/1.1\r\nHost: {domain}\r\nConnection: close\r\n\r\n".encode())
            status = stream.recv(12)
            assert status == b"HTTP/1.1 200", status
    except Exception as error:
        errors.append(f"{address}: {error!r}")

    if select.select([sys.stdin], [], [], 0.02)[0]:
        if not sys.stdin.readline():
            break
        totals = {"handshakes": handshakes, "failed": len(errors), "certificates": len(serials), "errors": sorted(set(errors))}
        print(json.dumps(totals), flush=True)
