// Tests which nodes `kvorum scrub` verifies, and its errors when a node cannot be scrubbed.

import { expect, test } from 'vitest';
import { nodesToScrub } from '../../src/cli/commands/scrub.js';
import { type NodeReport } from '../../src/client/index.js';

const node = (id: string, more: Partial<NodeReport> = {}): NodeReport => ({
  id,
  address: `${id}:7401`,
  reachable: true,
  ...more,
});

test.each([
  ['unreachable', { reachable: false }],
  ['catching up', { state: 'catchingUp' }],
] as const)('while a member is %s only a named node is scrubbed', (message, more) => {
  const nodes = [node('n1'), node('n2', more), node('n3')];
  expect(() => nodesToScrub(nodes, undefined)).toThrow(`node n2 is ${message}: a corrupt node stops`);
  expect(nodesToScrub(nodes, 'n3')).toEqual([node('n3')]);
});

test('a name means the current instance of a member', () => {
  expect(nodesToScrub([node('n1'), node('n2.1f0c77ab')], 'n2')).toEqual([node('n2.1f0c77ab')]);
});

test('an unknown or unreachable node is rejected', () => {
  const nodes = [node('n1'), node('n2', { reachable: false, reason: 'connection refused' })];
  expect(() => nodesToScrub(nodes, 'n9')).toThrow('--node n9 is not a member; the members are n1, n2');
  expect(() => nodesToScrub(nodes, 'n2')).toThrow('node n2 is unreachable');
  expect(() => nodesToScrub(nodes.slice(1), 'n1')).toThrow('no node is reachable: connection refused');
});
