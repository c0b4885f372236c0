// Transactions and history from the command line, against a real cluster.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { blocksOf, root } from '../../e2e/doc-examples.js';
import { cleanUpAll, runCommand, startSingleNode, type CommandResult, type TestCluster } from '../../e2e/processes.js';

let shared: TestCluster;

beforeAll(async () => {
  shared = await startSingleNode();
});
afterAll(cleanUpAll);

function kvorum(parts: readonly string[], input = ''): Promise<CommandResult> {
  return runCommand(parts, { input, environment: shared.environment });
}

async function revisionOf(parts: readonly string[]): Promise<number> {
  const { stdout, stderr } = await kvorum([...parts, '--json']);
  expect(stderr).toBe('');
  return (JSON.parse(stdout) as { revision: number }).revision;
}

describe('txn', () => {
  test('behaves as in the example of docs/guides/transactions.md', async () => {
    const [file = ''] = blocksOf(readFileSync(join(root, 'docs/guides/transactions.md'), 'utf8'), 'yaml');
    const first = await kvorum(['txn', '-'], file);
    expect(first).toMatchObject({ code: 0, stderr: '' });
    expect(first.stdout).toMatch(/^success, revision \d+\n/);
    const second = await kvorum(['txn', '-'], file);
    expect(second.code).toBe(4);
    expect(second.stdout).toMatch(/^failure, revision \d+\nnames\/ada\tusers\/42\n$/);
  });

  test('prints only the keys of a range with keysOnly', async () => {
    const file = 'success:\n  - { put: listed/a, value: x }\n  - { range: { prefix: listed/, keysOnly: true } }\n';
    const { code, stdout } = await kvorum(['txn', '-'], file);
    expect([code, stdout.split('\n').slice(1)]).toEqual([0, ['listed/a', '']]);
  });

  test('reports the location of an error in the file, and applies nothing', async () => {
    const wrong = 'success:\n  - { put: wrong, value: [1] }\n  - { putt: wrong }\n';
    for (const [text, expectedError] of [
      [wrong, 'stdin, line 2, column 19: value must be text'],
      ['success:\n  - { put: wrong, value: x }\n  - { putt: wrong }\n', 'stdin, line 3, column 5: putt is not a field'],
      ['success:\n  - { put: wrong, value: x }\nfailur: []\n', 'stdin, line 3, column 9: failur is not a field'],
      ['success: [', 'stdin, line 1, column 11: '],
    ] as const) {
      const { code, stdout, stderr } = await kvorum(['txn', '-'], text);
      expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
      expect(stderr).toContain(expectedError);
    }
    expect((await kvorum(['txn', 'no-such-file'])).stderr).toContain('cannot read no-such-file');
    expect((await kvorum(['get', 'wrong'])).code).toBe(3);
  });
});

test('changes can be listed and reverted until they are compacted', async () => {
  const first = await revisionOf(['put', 'told/a', '1']);
  await revisionOf(['put', 'told/b', '1']);
  const last = await revisionOf(['delete', '--prefix', 'told/']);

  expect((await kvorum(['history', 'told/a'])).stdout).toBe(`${last}\t\\deleted\n${first}\t1\n`);
  const diff = await kvorum(['diff', String(last - 1), '--prefix', 'told/']);
  expect(diff).toMatchObject({ code: 0, stdout: '- told/a\t1\n- told/b\t1\n', stderr: '' });
  expect((await kvorum(['revision-at', '2020-01-01'])).stdout).toBe('0\n');

  expect((await kvorum(['undo', String(last)])).stdout).toBe(`wrote 2 keys, revision ${last + 1}\n`);
  expect((await kvorum(['get', 'told/b'])).stdout).toBe('1');
  const again = await kvorum(['undo', String(last)]);
  expect(again.code).toBe(4);
  expect(again.stderr).toContain('told/a');

  expect((await kvorum(['compact', String(last + 1)])).code).toBe(0);
  expect((await kvorum(['get', 'told/a', '--revision', String(first)])).stderr).toContain('compacted');
  expect((await kvorum(['get', 'told/a'])).stdout).toBe('1');
});
