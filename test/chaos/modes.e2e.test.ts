// `kvorum chaos` with restores and a mirror, with a CA rotation, and against an existing cluster.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { parseHistory } from '../../src/sim/history/file.js';
import { variants } from '../iterations.js';
import { AbortWait, until } from '../waiting.js';
import {
  agreedStatus,
  cleanUpAll,
  runCommand,
  startCluster,
  pressCtrlC,
  startCommand,
  temporaryDirectory,
} from '../e2e/processes.js';
import { endless, type FaultLine, linesOf, expectInterrupted } from './chaos-output.js';

afterEach(cleanUpAll);

describe('kvorum chaos', () => {
  test.each(variants('rescue', 'loss'))(
    'the first cluster ends with %s, and the recovered data is verified',
    async (last) => {
      const flags = ['--seconds', '14', '--seed', '3', '--faults', `kill,${last}`, '--mirror', '--json'];
      // On a busy machine, a run can end before any key was read under a live lease.
      const verdictPath = await until(async () => {
        const out = join(temporaryDirectory(), 'out');
        const result = await runCommand(['chaos', ...flags, '--out', out]);
        if (result.code !== 0) throw new AbortWait(`${result.stdout}\n${result.stderr}`);
        return !result.stdout.includes('no keys were read under a live lease') && join(out, 'verdict.json');
      }, 'a run that checks leases');
      const { checks } = JSON.parse(readFileSync(verdictPath, 'utf8')) as {
        checks: { name: string; result: string; words: string }[];
      };
      const restored = checks.find(({ name }) => name === 'restored');
      expect(restored?.result, restored?.words).toBe('holds');
      expect(restored?.words).toMatch(/each of [\d,]+ acknowledged writes? up to its revision/);
      expect(checks.find(({ name }) => name === 'leases')?.words).toMatch(/no key outlived its lease$/);
      const mirrored = checks.find(({ name }) => name === 'mirrored');
      expect([mirrored?.result, mirrored?.words]).toEqual([
        'holds',
        expect.stringContaining('had to copy all keys again'),
      ]);
    },
  );

  test('replaces the CA and every certificate under load, and no request fails', async () => {
    const out = join(temporaryDirectory(), 'out');
    // The first fault of this seed replaces the CA.
    const flags = ['--tls', '--faults', 'certificates', '--seed', '5', '--clients', '3', '--out', out];
    const running = startCommand(['chaos', '--seconds', endless, ...flags], { ownGroup: true });
    const rotation = (): FaultLine | undefined =>
      (linesOf(join(out, 'faults.jsonl')) as FaultLine[]).find(({ done }) => done === 'done');
    const { words: summary, toNs } = await until(rotation, 'the end of a fault', running.stderr);
    expect(summary).toBe('CA rotated in three steps');
    // Read the history before Ctrl-C, which aborts in-flight requests.
    const operations = await until(() => {
      const all = parseHistory(readFileSync(join(out, 'history.jsonl'), 'utf8'));
      const later = all.filter(({ call }) => call > toNs);
      return later.length > 100 && new Set(later.map(({ c }) => c)).size === 3 && all;
    }, 'every client to go on');
    // A conflict is a valid response, and carries the current version.
    expect(operations.filter(({ out: end }) => end.st !== 'ok' && end.ver === undefined)).toEqual([]);
    pressCtrlC(running);
    const result = await running.result;
    expect(result.code, `${result.stdout}\n${result.stderr}`).toBe(130);
    expectInterrupted(result, out);
  });

  test('runs load against an existing cluster without touching its processes', async () => {
    const { cluster, client } = await startCluster();
    await client.put('mine', 'stays');
    const pids = cluster.nodes.map(({ id }) => cluster.pid(id));
    const out = join(temporaryDirectory(), 'out');
    const endpoints = ['--endpoints', cluster.endpoints.join(',')];
    const result = await runCommand(['chaos', ...endpoints, '--seconds', '8', '--seed', '2', '--out', out]);
    expect(result.code, `${result.stdout}\n${result.stderr}`).toBe(0);
    expect(result.stderr).toContain('no faults are injected into its processes or the links between its nodes');
    expect(cluster.nodes.map(({ id }) => cluster.pid(id))).toEqual(pids);
    expect((await client.get('mine'))?.text()).toBe('stays');
    await agreedStatus(client);
    const kinds = (linesOf(join(out, 'faults.jsonl')) as FaultLine[]).map(({ kind }) => kind);
    for (const kind of kinds) expect(['clients', 'slow', 'lossy', 'drop', 'reset']).toContain(kind);
  });
});
