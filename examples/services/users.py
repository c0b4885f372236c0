"""A user service that keeps its users in kvorum. It needs only Python's standard library.

    python3 users.py [port]

PUT /users/<id> with {"email": ...} stores a user, and DELETE removes one. The service notifies no other
service: they get every change from the store, even if this process dies right after a write.
"""

import http.client
import itertools
import json
import os
import re
import sys
import time
import urllib.parse
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

ENDPOINTS = os.environ.get("KVORUM_ENDPOINTS", "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(",")
RETRY_SECONDS = 60


def write(method, key, value=None):
    """Applies a write exactly once, on any node that responds. Returns its status and body."""
    target = "/v1/kv?" + urllib.parse.urlencode({"key": key})
    # Every attempt carries the same key, so a retry is safe even if an earlier attempt was applied.
    headers = {"Idempotency-Key": str(uuid.uuid4())}
    deadline = time.monotonic() + RETRY_SECONDS
    for endpoint in itertools.cycle(ENDPOINTS):
        connection = http.client.HTTPConnection(endpoint, timeout=15)
        try:
            connection.request(method, target, value, headers)
            response = connection.getresponse()
            if response.status not in (429, 502, 503, 504):
                return response.status, json.load(response)
        except (OSError, http.client.HTTPException):
            pass
        finally:
            connection.close()
        if time.monotonic() > deadline:
            return 504, {"detail": "kvorum did not respond; the write may have been applied"}
        time.sleep(0.1)


class Users(BaseHTTPRequestHandler):
    def do_PUT(self):
        try:
            user = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            value = json.dumps({"email": user["email"]})
        except (KeyError, TypeError, ValueError):
            self.respond(400, {"detail": 'the body must be {"email": ...}'})
        else:
            self.change("PUT", value)

    def do_DELETE(self):
        self.change("DELETE", None)

    def change(self, method, value):
        if re.fullmatch(r"/users/\w+", self.path):
            self.respond(*write(method, self.path[1:], value))
        else:
            self.respond(404, {"detail": "the path must be /users/<id>"})

    def respond(self, status, body):
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode() + b"\n")


if __name__ == "__main__":
    server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1]) if len(sys.argv) > 1 else 8001), Users)
    print(f"users listens on 127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()
