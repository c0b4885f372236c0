"""Approves large payments. It uses only the HTTP API and Python's standard library."""

import http.client
import itertools
import json
import os
import ssl
import time
from contextlib import closing
from pathlib import Path

# Larger payments need a manager. This shop has none, so those orders time out.
LIMIT_CENTS = 9_000
REQUESTS_PREFIX = "order/approvals/"

directory = Path(os.environ["SHOP_DIRECTORY"])
endpoints = itertools.cycle(os.environ["KVORUM_ENDPOINTS"].split(","))
headers = {"Content-Type": "application/json"}
if json.loads(os.environ["SHOP_OPTIONS"])["access"]:
    while not (directory / "tokens.json").exists():
        time.sleep(0.1)
    headers["Authorization"] = "Bearer " + json.loads((directory / "tokens.json").read_text())["reviewer"]


def connect(endpoint):
    """Reads the certificates each time, because they may have been renewed."""
    if "KVORUM_CA" not in os.environ:
        return http.client.HTTPConnection(endpoint, timeout=2)
    tls = ssl.create_default_context(cafile=os.environ["KVORUM_CA"])
    tls.load_cert_chain(os.environ["KVORUM_CERT"], os.environ["KVORUM_CERT_KEY"])
    return http.client.HTTPSConnection(endpoint, timeout=2, context=tls)


def request(method, path, body=None):
    """Tries the nodes in turn. Returns the response, or None if the task takes no more messages."""
    while True:
        try:
            with closing(connect(next(endpoints))) as connection:
                connection.request(method, path, body and json.dumps(body), headers)
                response = connection.getresponse()
                if response.status == 200:
                    return json.load(response)
                if response.status == 409:
                    return None
        except (OSError, http.client.HTTPException):
            pass
        time.sleep(0.1)


while True:
    for entry in request("GET", f"/v1/range?prefix={REQUESTS_PREFIX}")["entries"]:
        order = entry["key"][len(REQUESTS_PREFIX) :]
        if int(entry["value"]) < LIMIT_CENTS:
            # The id makes it safe to send the approval again, after an error or a restart.
            message = {"name": "approval", "id": "review", "data": {"by": "reviewer"}}
            request("POST", f"/v1/kit/tasks/{order}/send?prefix=order/checkouts/", message)
    time.sleep(0.3)
