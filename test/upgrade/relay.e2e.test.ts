// A node of this version relays writes to a leader of 0.4.0, which cannot decode those of a later format level.

import { afterEach, expect, test } from 'vitest';
import { connect } from '../../src/client/index.js';
import { root } from '../e2e/doc-examples.js';
import { cleanUpAll, connectTo, onCleanup } from '../e2e/processes.js';
import { errorOf } from '../errors.js';
import { freePorts } from '../ports.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { buildOf, releases } from './builds.js';
import { MixedCluster } from './cluster.js';

afterEach(cleanUpAll);

test('a relayed increment with a TTL fails with UNSUPPORTED, and later writes succeed', async () => {
  const cluster = new MixedCluster(await freePorts(2));
  cluster.start('n1', await buildOf(releases['0.4.0']));
  cluster.start('n2', root);
  const admin = await connectTo(cluster.endpoints);
  await until(() => admin.members.transfer('n1').then(() => true), 'n1 to lead');
  const kv = await connect({ endpoints: cluster.endpoints.slice(1), endpointsOnly: true, timeoutMs: waitTimeoutMs });
  onCleanup(() => kv.close());

  const { code, outcome, message } = await errorOf(kv.batch([{ increment: 'hits', ttlMs: 86_400_000 }]));
  expect([code, outcome], message).toEqual(['UNSUPPORTED', 'none']);
  expect(message).toContain('run kvorum upgrade');
  await kv.batch([{ increment: 'hits' }, { put: 'session', value: '', ttlMs: 86_400_000 }]);
  expect((await kv.get('hits'))?.text()).toBe('1');
});
