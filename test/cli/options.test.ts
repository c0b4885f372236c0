// Parsing of the shared options, exit codes, and the choice of ports of `dev`.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { choosePorts } from '../../src/cli/commands/dev/dev.js';
import { parseAddresses, parseEndpoints } from '../../src/cli/terminal/endpoints.js';
import { exitCodeForError, UsageError } from '../../src/cli/terminal/exit-codes.js';
import { errorFromResponse } from '../../src/client/engine/retry-policy.js';
import { integerListParser, integerParser, parseConsistency, parseDuration } from '../../src/cli/terminal/options.js';
import { runnableCommands, createProgram, fullCommandName } from '../../src/cli/main.js';
import { findClusterProblem, assessHealth, statusLines } from '../../src/cli/commands/status.js';
import type { ClusterStatus, NodeReport } from '../../src/client/index.js';
import { errorCodes, KvorumError, type ErrorCode } from '../../src/base/errors.js';

describe('parsing', () => {
  test('endpoints', () => {
    expect(parseEndpoints('a:1, b.example:7401,[::1]:65535')).toEqual(['a:1', 'b.example:7401', '[::1]:65535']);
    for (const wrong of ['', ',', 'a', 'a:', 'a:0', 'a:65536', 'a:1:2', 'http://a:1', 'a b:1', '::1:80']) {
      expect(() => parseEndpoints(wrong), wrong).toThrow();
    }
    for (const wrong of ['127.0.0.1:99999', '127.0.0.1:0', '127.0.0.1:100000']) {
      expect(() => parseEndpoints(wrong)).toThrow(
        `"${wrong}" is not host:port with a port from 1 to 65535, for example 127.0.0.1:7401.`,
      );
    }
  });

  test('endpoints with a ws:// or wss:// prefix, which plain addresses do not allow', () => {
    const endpoints = ['wss://a:1', 'ws://[::1]:2', 'b:3'];
    expect(parseEndpoints(endpoints.join())).toEqual(endpoints);
    expect(parseAddresses('a:1,b:3')).toEqual(['a:1', 'b:3']);
    expect(() => parseAddresses('wss://a:1')).toThrow('is not host:port');
  });

  test('durations', () => {
    expect(['250ms', '2.5s', '1m', '2h', '1d'].map(parseDuration)).toEqual([250, 2_500, 60_000, 7_200_000, 86_400_000]);
    for (const wrong of ['', '0', '0.4', '-1', '25d', '1w', '1e3', 's', '5 s', '99999999999', 'NaN']) {
      expect(() => parseDuration(wrong), wrong).toThrow();
    }
  });

  test('a duration without a unit is rejected with a suggestion', () => {
    expect(() => parseDuration('5')).toThrow('It needs a unit: 5s for seconds, 5ms for milliseconds.');
  });

  test('the help of every duration option lists the units', async () => {
    const options = runnableCommands(await createProgram()).flatMap((command) =>
      command.options.map((option) => [fullCommandName(command), option] as const),
    );
    const times = options.filter(([, option]) => option.flags === '--timeout <time>');
    expect(times.map(([name]) => name)).toEqual([
      'put',
      'get',
      'delete',
      'range',
      'count',
      'ttl',
      'txn',
      'history',
      'diff',
      'undo',
      'revision-at',
      'compact',
      'revert',
      'watch',
      'lease list',
      'lease grant',
      'lease keep',
      'lease revoke',
      'lease keys',
      'lock',
      'elect',
      'kit overview',
      'log events',
      'log followers',
      'log skip',
      'log forget',
      'log retention',
      'log trim',
      'log untrim',
      'log discard-partial',
      'task list',
      'task workers',
      'task show',
      'task cancel',
      'task purge',
      'task retry',
      'task discard',
      'task retry-dead',
      'task discard-dead',
      'task send',
      'task limit',
      'task pause',
      'task resume',
      'task schedules',
      'task unschedule',
      'service list',
      'migration status',
      'status',
      'doctor',
      'top',
      'du',
      'console',
      'member list',
      'member promote',
      'member replace',
      'member remove',
      'member transfer',
      'member move',
      'member check-rollout',
      'upgrade',
      'raise-revision',
      'scrub',
      'backup save',
      'export',
      'import',
      'mirror',
      'access enable',
      'access disable',
      'access check',
      'access user list',
      'access user put',
      'access user limit',
      'access user remove',
      'access user password',
      'access role list',
      'access role put',
      'access role remove',
      'access token create',
      'access token list',
      'access token revoke',
      'access login',
      'access logout',
      'access whoami',
      'access explain',
      'access export',
      'access apply',
      'bench',
      'fault kill',
      'fault restart',
      'fault partition',
      'fault heal',
    ]);
    for (const [name, { flags, description }] of options) {
      if (/<time>|<duration>/.test(flags)) expect(description, `${name} ${flags}`).toContain('ms, s, m, h or d');
    }
  });

  test('whole numbers', () => {
    expect(integerParser(1)('12')).toBe(12);
    for (const wrong of ['0', '-1', '1.5', '1e3', '', 'x', '9007199254740993']) {
      expect(() => integerParser(1)(wrong), wrong).toThrow('at least 1');
    }
    expect(() => integerParser(1, 7)('8')).toThrow('from 1 to 7');
    expect(integerListParser(1, 10)('1, 5,10')).toEqual([1, 5, 10]);
  });

  test('consistency levels', () => {
    expect(parseConsistency('serializable')).toBe('serializable');
    expect(parseConsistency('2s')).toEqual({ maxStalenessMs: 2_000 });
    expect(() => parseConsistency('eventual')).toThrow();
  });
});

describe('exit codes', () => {
  test('are defined for every error code', () => {
    const codes = (Object.keys(errorCodes) as ErrorCode[]).map((code) => [
      code,
      exitCodeForError(new KvorumError(code, 'x')),
    ]);
    expect(Object.fromEntries(codes)).toEqual({
      UNAVAILABLE: 5,
      TIMEOUT: 6,
      ABORTED: 130,
      CLOSED: 1,
      OVERLOADED: 5,
      NOT_LEADER: 5,
      CONFLICT: 4,
      INVALID_ARGUMENT: 2,
      INVALID_VALUE: 1,
      TOO_LARGE: 2,
      NO_SPACE: 5,
      SESSION_EXPIRED: 1,
      STALE: 1,
      SESSION_LIMIT: 5,
      LEASE_NOT_FOUND: 1,
      LEASE_LIMIT: 5,
      GUARD_FAILED: 4,
      LOCK_LOST: 8,
      DENIED: 7,
      RESULT_GONE: 1,
      COMPACTED: 1,
      FUTURE_REVISION: 1,
      PROTOCOL: 1,
      UNSUPPORTED: 1,
      FORMAT: 1,
      IDENTITY: 1,
      CORRUPT: 1,
      DIVERGED: 1,
      DISK: 1,
      CONFIG: 2,
      INTERNAL: 1,
    });
  });

  test('do not depend on the outcome, and exist for unknown error codes', () => {
    expect(exitCodeForError(new KvorumError('UNAVAILABLE', 'x', { outcome: 'unknown' }))).toBe(5);
    expect(exitCodeForError(errorFromResponse('OF_A_NEWER_SERVER', 'x', 'none'))).toBe(1);
  });

  test('are defined for usage errors and bugs', () => {
    expect(exitCodeForError(new UsageError('x'))).toBe(2);
    expect(exitCodeForError(new Error('x'))).toBe(1);
    expect(exitCodeForError(undefined)).toBe(1);
  });
});

describe('cluster health', () => {
  const node = (reachable: boolean, role?: string): NodeReport =>
    ({
      id: 'n',
      address: 'a:1',
      reachable,
      ...(role === undefined ? {} : { role }),
    }) as NodeReport;
  const status = (...nodes: NodeReport[]): ClusterStatus => ({ nodes, term: 1 }) as unknown as ClusterStatus;

  test('serving needs a majority and a leader', () => {
    expect(assessHealth(status(node(true, 'leader'), node(true, 'follower'), node(false))).isServing).toBe(true);
    expect(assessHealth(status(node(true, 'leader'), node(false), node(false)))).toMatchObject({
      isServing: false,
    });
    expect(assessHealth(status(node(true, 'follower'), node(true, 'follower'), node(false))).summary).toContain(
      'no leader',
    );
    expect(assessHealth(status(node(true, 'leader'))).isServing).toBe(true);
  });
});

describe('a problem that status finds', () => {
  const node = (facts: object): NodeReport => ({ id: 'n', address: 'a:1', reachable: true, ...facts }) as never;
  const found = (...nodes: NodeReport[]): unknown => {
    const finding = findClusterProblem({ nodes, term: 1 } as unknown as ClusterStatus);
    return finding === undefined ? undefined : [exitCodeForError(finding), finding.message];
  };

  test('has an exit code, with divergence taking precedence over unavailability', () => {
    expect(found(node({ role: 'leader' }))).toBeUndefined();
    expect(found(node({ role: 'follower' }))).toEqual([5, 'no leader: 1 of 1 nodes reachable']);
    const difference = 'n2 holds something else';
    expect(found(node({ role: 'leader', difference }))).toEqual([10, `alarm: ${difference}`]);
    expect(found(node({ difference }), node({ difference }))).toEqual([
      10,
      `alarm: ${difference}; no leader: 2 of 2 nodes reachable`,
    ]);
  });
});

describe('the lines of a status', () => {
  test('name an unreachable node once', () => {
    const gone = { reachable: false, reason: 'a:1 is not reachable: refused' };
    const nodes = [
      { ...gone, id: 'a:1', address: 'a:1' },
      { ...gone, id: 'n1', address: 'a:1' },
    ] as unknown as NodeReport[];
    const lines = statusLines({ nodes, term: 0 } as unknown as ClusterStatus, 200);
    expect(lines.slice(-2)).toEqual(['a:1 is not reachable: refused', 'n1: a:1 is not reachable: refused']);
  });

  test('fit narrow terminals, and label unknown values', () => {
    const nodes = ['n1', 'n2'].map((id) => ({
      id,
      address: '127.0.0.1:7401',
      reachable: true,
      role: 'follower',
      state: 'running',
      pid: 12_345,
      term: 3,
      commitIndex: 70_000,
      appliedIndex: 70_000,
      revision: 1,
      stateHash: 'ab'.repeat(8),
      stateHashIndex: 70_000,
      dbBytes: 5e9,
      logBytes: 5e6,
      formatLevel: 1,
      formatLevelMax: 1,
    }));
    const gone = { id: 'n3', address: '127.0.0.1:7403', reachable: false };
    const status = { nodes: [...nodes, gone], term: 3 } as unknown as ClusterStatus;
    for (const width of [30, 40, 60, 80, 100]) {
      const [, ...table] = statusLines(status, width).slice(0, -1);
      for (const line of table) expect(line.length, line).toBeLessThanOrEqual(width);
      expect(table.join(' ')).toContain(`${'ab'.repeat(8)}@70000`);
    }
    const text = statusLines(status, 200).join('\n');
    expect(text).toMatch(/^n3 +unreachable +127\.0\.0\.1:7403$/m);
    const young = { id: 'n1', address: 'a:1', reachable: true } as unknown as NodeReport;
    expect(statusLines({ ...status, nodes: [young] }, 200)[2]).toMatch(/^n1 +unknown +a:1 +unknown/);
    expect(text).not.toMatch(/undefined|NaN/);
  });

  test('escape control characters that nodes report', () => {
    const node = { id: 'n\u001b[2J', address: 'a:1', reachable: true, role: 'leader', trouble: 'a\u0007b' };
    const lines = statusLines({ nodes: [node], term: 0 } as unknown as ClusterStatus, 80);
    expect(lines.join('\n')).toContain('n\\x1b[2J: a\\x07b');
    expect(lines.join('')).not.toMatch(/[\u0000-\u001f]/);
  });
});

describe('the ports of dev', () => {
  const directories: string[] = [];
  const directory = (): string => {
    const path = mkdtempSync(join(tmpdir(), 'kvorum-test-'));
    directories.push(path);
    return path;
  };
  afterEach(() => directories.splice(0).forEach((path) => rmSync(path, { recursive: true })));

  const save = (path: string, ports: number[], withData: boolean): void => {
    const members = ports.map((port, index) => ({ id: `n${index + 1}`, address: `127.0.0.1:${port}` }));
    writeFileSync(join(path, 'cluster.json'), JSON.stringify({ members }));
    if (withData) mkdirSync(join(path, 'n1'));
  };

  test('come from the default, the flags or the data directory', () => {
    expect(choosePorts({ dataDir: directory() })).toEqual([7401, 7402, 7403]);
    expect(choosePorts({ dataDir: directory(), nodes: 1, port: 9000 })).toEqual([9000]);
    const used = directory();
    save(used, [8001, 8002, 8003, 8004, 8005], true);
    expect(choosePorts({ dataDir: used })).toEqual([8001, 8002, 8003, 8004, 8005]);
    expect(choosePorts({ dataDir: used, nodes: 5, port: 8001 })).toHaveLength(5);
    expect(() => choosePorts({ dataDir: used, nodes: 3 })).toThrow(UsageError);
    expect(() => choosePorts({ dataDir: used, port: 7401 })).toThrow(UsageError);
    const unused = directory();
    save(unused, [8001], false);
    expect(choosePorts({ dataDir: unused, nodes: 3 })).toEqual([7401, 7402, 7403]);
  });

  test('a file that dev did not write is left alone', () => {
    for (const content of ['', 'null', '{}', '{"members":[]}', '{"members":[{"id":"a","address":"x:1"}]}']) {
      const path = directory();
      writeFileSync(join(path, 'cluster.json'), content);
      expect(() => choosePorts({ dataDir: path }), content).toThrow('another --data-dir');
    }
  });

  test('must all be below 65536', () => {
    expect(() => choosePorts({ dataDir: directory(), port: 65_534 })).toThrow(UsageError);
  });
});

test('every command that connects to a cluster takes the same certificates', async () => {
  const connecting = runnableCommands(await createProgram())
    .filter(({ options }) => options.some(({ long }) => long === '--endpoints'))
    // These talk to the fault controls of `kvorum dev`, and not to the cluster.
    .filter((command) => !/\bfault\b/.test(fullCommandName(command)));
  expect(connecting.length).toBeGreaterThan(50);
  for (const command of connecting) {
    const variables = Object.fromEntries(command.options.map(({ long = '', envVar }) => [long, envVar]));
    const expected = { '--ca': 'KVORUM_CA', '--cert': 'KVORUM_CERT', '--key': 'KVORUM_CERT_KEY' };
    expect(variables, fullCommandName(command)).toMatchObject(expected);
    expect(Object.keys(variables), fullCommandName(command)).toContain('--cluster-name');
  }
});
