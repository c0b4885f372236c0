# The same as client.go, with python-etcd3, which never logs in again.

import sys

import etcd3

host, port = sys.argv[1].split(':')
client = etcd3.client(host, int(port), ca_cert=sys.argv[2], user='orders', password=sys.argv[3])
lock = client.lock('python', ttl=600)
lock.key = 'orders/locks/python'
assert lock.acquire(timeout=None)
events, _ = client.watch('orders/beat')
print('ready', flush=True)
for event in events:
    assert lock.refresh()[0].TTL > 0
    client.put('orders/seen/python', event.value, lease=lock.lease)
sys.exit('the watch ended')
