// The quorum fields of the status under a leader of release 0.3.0, which counts every voter that responds.

import { expect, test } from 'vitest';
import { checkFailureTolerance } from '../../src/cli/doctor/cluster-checks.js';
import type { ClusterObservation } from '../../src/cli/doctor/observation.js';
import { summarizeQuorum, type NodeHealthReport } from '../../src/client/status/quorum-summary.js';

const ids = ['n1', 'n2', 'n3'];

function reportOf(id: string, { trouble = '', isAvailable = true, ...capacity } = {}): NodeHealthReport {
  const members = ids.map((nodeId) => ({ nodeId, role: 'voter', isAvailable: nodeId !== id || isAvailable }));
  return {
    status: { nodeId: id, role: id === 'n1' ? 'leader' : 'follower', term: 2, commitIndex: 9, trouble },
    health: { members, notJoined: [], hasQuorum: true, failuresTolerated: 1, ...capacity },
  } as unknown as NodeHealthReport;
}

const hung = { trouble: 'the disk is hung: a sync has taken 6000 ms so far' };
const full = { spaceShortage: 'the disk is nearly full' };
const atQuota = { spaceShortage: 'the store is at its quota', quota: { dataBytes: 9, quotaBytes: 9, warningBytes: 8 } };

test.each<[string, object, object, [string[], boolean, number]]>([
  ['nothing', {}, {}, [[], true, 1]],
  ['a slow sync', { trouble: 'a sync took 300 ms: the disk is slow, or the CPU is busy' }, {}, [[], true, 1]],
  ['a hung log, in the words of 0.3.0', hung, {}, [['n2'], true, 0]],
  ['that they are unavailable', { isAvailable: false }, hung, [['n2', 'n3'], false, 0]],
  ['full disks', full, full, [[], true, 0]],
  ['the store quota', atQuota, atQuota, [[], true, 1]],
  ['a full disk beside the store quota', { ...atQuota, ...full }, atQuota, [[], true, 0]],
])('followers that report %s', (_name, second, third, expected) => {
  const summary = summarizeQuorum([reportOf('n1'), reportOf('n2', second), reportOf('n3', third)], 'n1');
  expect([summary.unavailable, summary.hasQuorum, summary.failuresTolerated]).toEqual(expected);
});

test.each<[string, object, Partial<NodeHealthReport>, [string[], number]]>([
  ['a hung disk', { trouble: 'reworded' }, { warnings: [{ kind: 'hungDisk', message: 'reworded' }] }, [['n2'], 0]],
  ['a failed backup', hung, { warnings: [{ kind: 'backupFailed', message: hung.trouble }] }, [[], 1]],
  ['a full disk', { ...atQuota, spaceShortage: 'reworded' }, { spaceShortageKind: 'disk' }, [[], 0]],
  ['the store quota', { ...atQuota, ...full }, { spaceShortageKind: 'quota' }, [[], 1]],
])('a follower that sends the kind for %s is not judged by its text', (_name, texts, kinds, expected) => {
  const summary = summarizeQuorum([reportOf('n1'), { ...reportOf('n2', texts), ...kinds }, reportOf('n3')], 'n1');
  expect([summary.unavailable, summary.failuresTolerated]).toEqual(expected);
});

test('the doctor names the voter whose shortage of space leaves no failure tolerated', () => {
  const status = { leader: 'n1', ...summarizeQuorum([reportOf('n1'), reportOf('n2', full)], 'n1') };
  const nodes = ids.map((id) => ({ id, reachable: true, ...(id === 'n2' && full) }));
  const { problems } = checkFailureTolerance({
    status,
    nodes,
    voters: ids,
    writeProbe: {},
  } as unknown as ClusterObservation);
  expect(problems).toMatchObject([{ message: 'the cluster tolerates no failure, because n2 may run out of space' }]);
});
