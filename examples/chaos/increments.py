"""Increments a counter over HTTP, and retries until each increment is acknowledged.

A retry after a lost response increments twice, unless the request has an idempotency key. So this fails:

    kvorum chaos --check 'python3 increments.py check' -- python3 increments.py

and this passes:

    kvorum chaos --check 'python3 increments.py check' -- python3 increments.py --idempotent
"""

import http.client
import itertools
import json
import os
import sys
import time
import uuid

endpoints = os.environ["KVORUM_ENDPOINTS"].split(",")
rotation = itertools.cycle(endpoints)


def request(method, path, body=None, headers=None):
    """Tries the nodes in turn until one succeeds, and returns the body of its response."""
    while True:
        endpoint = next(rotation)
        connection = http.client.HTTPConnection(endpoint, timeout=1)
        try:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            text = response.read().decode()
            if response.status == 200:
                return text
            if response.status < 500 and response.status != 429:
                sys.exit(f"{method} {path} was rejected: {text}")
            print(f"retrying after status {response.status} from {endpoint}")
        except (OSError, http.client.HTTPException) as error:
            print(f"retrying after an error from {endpoint}: {error}")
        finally:
            connection.close()
        time.sleep(0.1)


def increment_until_faults_end(is_idempotent):
    end = time.monotonic() + float(os.environ.get("KVORUM_CHAOS_SECONDS", "10"))
    count = 0
    while time.monotonic() < end:
        headers = {"Content-Type": "application/json"}
        if is_idempotent:
            # One key for the increment, shared by all its retries.
            headers["Idempotency-Key"] = str(uuid.uuid4())
        request("POST", "/v1/txn", json.dumps({"success": [{"increment": "counter"}]}), headers)
        count += 1
        time.sleep(0.02)
    request("PUT", "/v1/kv/expected", str(count))
    print(f"{count} increments were acknowledged")


def check():
    counter, expected = (int(request("GET", f"/v1/kv/{key}")) for key in ("counter", "expected"))
    print(f"the counter is {counter} after {expected} increments")
    sys.exit(0 if counter == expected else 1)


if sys.argv[1:] == ["check"]:
    check()
elif sys.argv[1:] in ([], ["--idempotent"]):
    increment_until_faults_end(sys.argv[1:] == ["--idempotent"])
else:
    sys.exit("usage: increments.py [--idempotent | check]")
