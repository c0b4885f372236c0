// The quorum fields of the status, where followers report trouble that their leader has not heard of yet.

import { expect, test } from 'vitest';
import { checkFailureTolerance } from '../../src/cli/doctor/cluster-checks.js';
import type { ClusterObservation } from '../../src/cli/doctor/observation.js';
import { summarizeQuorum, type NodeHealthReport } from '../../src/client/status/quorum-summary.js';

const ids = ['n1', 'n2', 'n3'];

function reportOf(id: string, { isAvailable = true, ...shortage } = {}): NodeHealthReport {
  const members = ids.map((nodeId) => ({ nodeId, role: 'voter', isAvailable: nodeId !== id || isAvailable }));
  return {
    status: { nodeId: id, role: id === 'n1' ? 'leader' : 'follower', term: 2, commitIndex: 9 },
    health: { members, notJoined: [], hasQuorum: true, failuresTolerated: 1 },
    ...shortage,
  } as unknown as NodeHealthReport;
}

const unavailable = { isAvailable: false };
const full = { spaceShortageKind: 'disk' };
const atQuota = { spaceShortageKind: 'quota' };

test.each<[string, object, object, [string[], boolean, number]]>([
  ['nothing', {}, {}, [[], true, 1]],
  ['that one is unavailable', unavailable, {}, [['n2'], true, 0]],
  ['that they are unavailable', unavailable, unavailable, [['n2', 'n3'], false, 0]],
  ['full disks', full, full, [[], true, 0]],
  ['the store quota', atQuota, atQuota, [[], true, 1]],
])('followers that report %s', (_name, second, third, expected) => {
  const summary = summarizeQuorum([reportOf('n1'), reportOf('n2', second), reportOf('n3', third)]);
  expect([summary.unavailable, summary.hasQuorum, summary.failuresTolerated]).toEqual(expected);
});

test('the doctor names the voter whose shortage of space leaves no failure tolerated', () => {
  const status = { leader: 'n1', ...summarizeQuorum([reportOf('n1'), reportOf('n2', full)]) };
  const nodes = ids.map((id) => ({ id, reachable: true, ...(id === 'n2' && full) }));
  const { problems } = checkFailureTolerance({
    status,
    nodes,
    voters: ids,
    writeProbe: {},
  } as unknown as ClusterObservation);
  expect(problems).toMatchObject([{ message: 'the cluster tolerates no failure, because n2 may run out of space' }]);
});
