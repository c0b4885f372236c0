// What the previous release offered at run time disappears only with an upgrade step. The types are checked in
// test/compat/surface-types.e2e.test.ts.

import { expect, test } from 'vitest';
import { findSurprises } from './intended-differences.js';
import { missingFrom } from './surface-report.js';
import { runtimeSurface } from './surface-runtime.js';

const surface = await runtimeSurface();

test('every export, command, flag, code, metric, log event, setting and route of the previous release exists or has an upgrade step', () => {
  expect(findSurprises('runtime', missingFrom(surface, 'runtime'))).toEqual([]);
});

test.each([
  'export kvorum connect',
  'async kvorum connect',
  'async client get',
  'async collection get',
  'command lease grant',
  'command put --timeout env KVORUM_TIMEOUT',
  'command lock --ttl default 15s',
  'exit-code 4 conflict',
  'error-code TIMEOUT retryable',
  'metric kvorum_clients gauge',
  'log-event nodeStarted',
  'setting wal.segmentBytes',
  'setting etcd.txnOpsMax',
  'setting http.origins optional',
  'setting members[].priority number',
  'setting audit.level choice writes',
  'default dropHistoryOnLowDisk true',
  'default raft.heartbeatIntervalMs 100',
  'http POST /v1/txn',
  'http GET /v1/status 200 .nodes[].id',
])('the removal of %j is detected, and an addition is not reported', (item) => {
  const changed = [...surface.filter((other) => other !== item), 'command something-new'];
  expect(missingFrom(changed, 'runtime')).toContain(item);
  expect(missingFrom(changed, 'runtime')).not.toContain('command something-new');
});
