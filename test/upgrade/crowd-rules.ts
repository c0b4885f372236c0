// The reserve of sessions, the limit on logins and the short compares of format level 13. Until the level is raised, nodes
// of both builds must apply the earlier rules, or their states would diverge.

import assert from 'node:assert/strict';
import { connect, type KvorumClient } from '../../src/client/index.js';
import { accessLimits } from '../../src/kv/access/model.js';
import { waitTimeoutMs } from '../waiting.js';

/** Turns access control on for a while. `kv` is anonymous, and `connectOld` is of the earlier build. */
export async function checkCrowdRules(
  kv: KvorumClient,
  connectOld: typeof connect,
  endpoints: readonly string[],
  isRaised: boolean,
): Promise<void> {
  const [name, password, sessions] = [isRaised ? 'crowd-after' : 'crowd-before', 'a long password', 5];
  await checkShortCompares(kv, isRaised);
  await kv.access.putRole({ name: 'all', grants: [{ prefix: '', read: true, write: true }] });
  await kv.access.putUser({ name, roles: ['all'], limits: { sessions } });
  await kv.access.putUser({ name: 'anonymous', roles: ['all'] });
  await kv.access.putUser({ name: 'admin', roles: ['root'] });
  await kv.access.setPassword(name, password);
  const options = { endpoints, timeoutMs: waitTimeoutMs };
  await using admin = await connect({ ...options, token: (await kv.access.createToken('admin')).token });
  await admin.access.enable();

  await Promise.all(Array.from({ length: accessLimits.userLoginsMax }, () => kv.access.login(name, password)));
  const { token } = await kv.access.login(name, password);
  const logins = (await admin.access.tokens()).filter(({ user }) => user === name);
  assert.equal(logins.length, accessLimits.userLoginsMax + Number(isRaised));

  const writers = await Promise.all(Array.from({ length: sessions }, () => connectOld({ ...options, token })));
  try {
    await using late = await connectOld({ ...options, token });
    await Promise.all(writers.map((writer) => writer.put(name, '')));
    // Refused sessions must not use up the connection's own limit.
    for (let count = isRaised ? 20 : 1; count > 0; count--)
      await assert.rejects(late.put(name, ''), { code: 'SESSION_LIMIT' });
    const locking = late.lock(`${name}-lock`);
    await (isRaised ? locking : assert.rejects(locking, { code: 'SESSION_LIMIT' }));
    const request = { method: 'PUT', body: '', headers: { authorization: `Bearer ${token}` } };
    assert.equal((await fetch(`http://${endpoints[0]}/v1/kv/${name}`, request)).status, isRaised ? 200 : 429);
  } finally {
    await Promise.all(writers.map((writer) => writer.close()));
  }
  await admin.access.removeUser(name);
  await admin.access.disable();
}

/** Repeated compares of 1,000 keys exceed the limit on key uses, unless each stops early. */
async function checkShortCompares(kv: KvorumClient, isRaised: boolean): Promise<void> {
  const prefix = 'compared/';
  await kv.txn({ success: Array.from({ length: 1_000 }, (_, at) => ({ put: `${prefix}${at}`, value: '' })) });
  const compares = Array.from({ length: 60 }, () => ({ transaction: { compare: [{ prefix, exists: false }] } }));
  const comparing = kv.txn({ success: [...compares, { delete: `${prefix}0` }] });
  await (isRaised ? comparing : assert.rejects(comparing, { code: 'TOO_LARGE' }));
  await kv.txn({ success: [{ delete: { prefix } }] });
}
