// Tests how `kvorum upgrade` chooses the format level, and what it shows before asking for confirmation.

import { describe, expect, test } from 'vitest';
import { formatLevelTableLines, planUpgrade } from '../../src/cli/commands/upgrade.js';
import type { ClusterStatus, NodeReport } from '../../src/client/index.js';

const node = (id: string, change: Partial<NodeReport> = {}): NodeReport => ({
  id,
  address: `${id}:1`,
  reachable: true,
  version: '0.2.0',
  formatLevel: 1,
  formatLevelMax: 3,
  protocolMax: 4,
  ...change,
});
const statusOf = (nodes: NodeReport[], leader: string | undefined = 'n1'): ClusterStatus => ({
  clusterId: 'c',
  leader,
  term: 1,
  nodes,
});

describe('the upgrade plan', () => {
  test("goes from the leader's level to the highest that all nodes support", () => {
    const nodes = [node('n1'), node('n2', { formatLevelMax: 2 }), node('n3')];
    expect(planUpgrade(statusOf(nodes))).toEqual({ kind: 'raise', from: 1, to: 2 });
  });

  test('is empty if the cluster is already at that level', () => {
    const nodes = [node('n1', { formatLevel: 2 }), node('n2', { formatLevelMax: 2 })];
    expect(planUpgrade(statusOf(nodes))).toEqual({ kind: 'nothing', level: 2 });
  });

  test('fails while a node is unreachable or there is no leader', () => {
    const silent = { id: 'n2', address: 'n2:1', reachable: false };
    const message = /no response from n2: .*; start it$/;
    expect(() => planUpgrade(statusOf([node('n1'), silent]))).toThrow(message);
    expect(() => planUpgrade({ ...statusOf([node('n1')]), leader: undefined })).toThrow(/no leader now/);
  });
});

test('the levels of every node are shown', () => {
  const silent = { id: 'n2', address: 'n2:1', reachable: false };
  const lines = formatLevelTableLines(statusOf([node('n1'), silent]));
  expect(lines.map((line) => line.trim().split(/ {2,}/))).toEqual([
    ['node', 'version', 'format', 'supports up to', 'protocol'],
    ['n1', '0.2.0', '1', '3', '4'],
    ['n2', 'unreachable'],
  ]);
});
