"""Counts the requests for / in PostgreSQL."""

import os
import subprocess
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

QUERY = "INSERT INTO visits DEFAULT VALUES; SELECT count(*) FROM visits"

os.environ["PGPASSWORD"] = Path("/run/secrets/db-password").read_text()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path != "/":
            return self.send_error(404)
        result = subprocess.run(["psql", "--quiet", "-At", "--command", QUERY], stdout=subprocess.PIPE, text=True)
        if result.returncode != 0:
            return self.send_error(503, "The database is unavailable")
        self.send_response(200)
        self.send_header("Content-Type", "text/plain")
        self.end_headers()
        self.wfile.write(f"Visit {result.stdout}".encode())


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
