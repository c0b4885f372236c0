// Tests the validation that `kvorum start` does before opening anything, and its handling of a retried join.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import {
  correctMemberAddress,
  ignoredJoinFlagsWarning,
  type AddressCorrectionContext,
} from '../../src/cli/commands/start/join-retry.js';
import { resolveStartConfig, type StartConfigFlags } from '../../src/cli/commands/start/config.js';
import { KvorumError } from '../../src/client/index.js';
import type { LocalMember } from '../../src/server/lifecycle/join.js';

const { signal } = new AbortController();

async function clusterOf(flags: StartConfigFlags): Promise<unknown> {
  const dataDir = mkdtempSync(join(tmpdir(), 'kvorum-start-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  return (await resolveStartConfig({ node: 'n3', address: '127.0.0.1:7403', dataDir, ...flags }, signal)).readCluster();
}

test('an empty data directory bootstraps no cluster without a cluster file', async () => {
  await expect(clusterOf({})).rejects.toThrow(
    'give --cluster a file that contains {"members":[{"id":"n3","address":"127.0.0.1:7403"}]}',
  );
});

test.each(['127.0.0.1', '127.0.0.1:0', 'http://127.0.0.1:7401', ','])('--join %s is a usage error', async (text) => {
  await expect(clusterOf({ join: text, token: 't' })).rejects.toMatchObject({
    name: 'UsageError',
    message: expect.stringMatching(/^--join .* is invalid.*host:port/),
  });
});

describe('a join that is retried with another address', () => {
  /** What is done and printed when the cluster has the node at `old:1`, and it was started at `new:1`. */
  async function retry({
    role = 'newcomer',
    appliedIndex = 1,
    clusterId = 'c',
    refusal: rejection = '',
  }): Promise<string[]> {
    const done: string[] = [];
    const members = {
      list: async () => [{ id: 'n2', address: 'old:1', role }],
      move: async (id: string, address: string) => {
        if (rejection !== '') throw new KvorumError('CONFLICT', rejection);
        done.push(`move ${id} ${address}`);
      },
    };
    const isOwnCluster = await correctMemberAddress({
      client: { members, status: async () => ({ clusterId: 'c' }) },
      server: { address: 'new:1', status: () => ({ clusterId, nodeId: 'n2', appliedIndex }) },
      options: { timeoutMs: 1_000, signal },
      report: (line: string) => done.push(line),
    } as unknown as AddressCorrectionContext);
    return isOwnCluster ? done : [...done, 'another cluster'];
  }

  test.each(['newcomer', 'learner'])('moves a %s that has never received the log', async (role) => {
    expect(await retry({ role })).toEqual(['move n2 new:1', 'changed the address of n2 from old:1 to new:1']);
  });

  test('does not undo the move of an established member', async () => {
    expect(await retry({ role: 'learner', appliedIndex: 9 })).toEqual([]);
    expect(await retry({ role: 'voter' })).toEqual([]);
  });

  test('changes nothing in another cluster', async () => {
    expect(await retry({ clusterId: 'other' })).toEqual(['another cluster']);
  });

  test('prints why the address is rejected', async () => {
    expect(await retry({ refusal: 'taken' })).toEqual(['warning: the cluster keeps the address old:1 for n2: taken']);
  });
});

test('a join that is retried with another --replace or --learner warns that they are ignored', async () => {
  const directory = { nodeId: 'n4', role: 'newcomer', replaces: 'n3.0123abcd' } as LocalMember;
  expect(await ignoredJoinFlagsWarning(directory, { replace: 'n3' })).toBeUndefined();
  for (const flags of [{}, { replace: 'n2' }, { learner: true }]) {
    expect(await ignoredJoinFlagsWarning(directory, flags)).toContain(
      'with --replace n3.0123abcd, and the new options were ignored',
    );
  }
});
