"""Watches a prefix with python-etcd3 (gRPC) or etcd3gw (JSON). Prints "ready", and then the revision of each change."""

import sys

library, address, prefix = sys.argv[1:]
host, port = address.split(":")
options = dict(host=host, port=int(port), ca_cert="ca.crt", cert_cert="user.crt", cert_key="user.key")

if library == "etcd3":
    import etcd3

    events, _ = etcd3.client(**options).watch_prefix(prefix)
    revisions = (event.mod_revision for event in events)
else:
    from etcd3gw.client import Etcd3Client

    events, _ = Etcd3Client(protocol="https", **options).watch_prefix(prefix)
    revisions = (event["kv"]["mod_revision"] for event in events)

print("ready", flush=True)
for revision in revisions:
    print(revision, flush=True)
