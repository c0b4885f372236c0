// An etcd transaction that is over the key limit of bulk deletes below format level 10, and within it from there on.

import assert from 'node:assert/strict';
import type { KvorumClient } from '../../src/client/index.js';

const keyCount = 1_000;
/** The deletes of a transaction share the limit, so these count as 101,000 keys. */
const deletes = Array(101).fill({ request_delete_range: { key: btoa('bulk/'), range_end: btoa('bulk0') } });
/** This step fails only if the deletes are within the limit. It spares the node a response that counts their keys. */
const putOnMissingLease = { request_put: { key: btoa('leased'), lease: 7 } };

export async function writeBulkKeys(kv: KvorumClient): Promise<void> {
  await kv.txn({ success: Array.from({ length: keyCount }, (_, at) => ({ put: `bulk/${at}`, value: '' })) });
}

export async function checkBulkDelete(kv: KvorumClient, endpoint: string, isAllowed: boolean): Promise<void> {
  const body = JSON.stringify({ success: [...deletes, putOnMissingLease] });
  const response = await fetch(`http://${endpoint}/v3/kv/txn`, {
    method: 'POST',
    body,
    headers: { connection: 'close' },
  });
  assert.match(await response.text(), isAllowed ? /lease not found/ : /request is too large/);
  assert.equal(await kv.count({ prefix: 'bulk/' }), keyCount);
}
