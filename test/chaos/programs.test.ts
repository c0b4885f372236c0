// The user's programs in a chaos run: their faults in the plan, their verdict and exit code, their part of the
// report, and the command that repeats the run.

import { describe, expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { AppFaults } from '../../src/chaos/faults/app-faults.js';
import { appFaults, defaultFaults, faultNames, makePlan, storageFaults } from '../../src/chaos/plan.js';
import { checkProgram } from '../../src/chaos/program-check.js';
import type { ProgramProcess, ProgramRecord } from '../../src/chaos/programs.js';
import { renderReport } from '../../src/chaos/report/report.js';
import { evaluateRun } from '../../src/chaos/verdict.js';
import { defaultFaultsFor, formatRepeatCommand } from '../../src/cli/commands/chaos/settings.js';
import { parseFaults, verdictToExitCode } from '../../src/cli/commands/chaos/chaos.js';
import { ClusterView } from '../../src/server/cluster/cluster-view.js';
import { busyEvidence, evidence, fault, loadFromNs, staleOperations } from './evidence.js';

function program(role: ProgramRecord['role'], outcomes: ProgramProcess['outcome'][], text = 'hello'): ProgramRecord {
  const span = { fromNs: loadFromNs, toNs: loadFromNs + 5e9 };
  const processes = outcomes.map((outcome) => ({ ...span, outcome, description: `has ${outcome}` }));
  const lines = [{ atNs: loadFromNs + 1.5e9, text }];
  return {
    id: role,
    role,
    commandLine: `run-${role} ${text}`,
    processes,
    lines,
    omittedLineCount: 0,
    connectionCount: 3,
  };
}

describe('the verdict on programs', () => {
  test.each([
    [[program('command', ['succeeded']), program('app', ['stopped', 'stopped'])], 0, 'Your test passed.'],
    [[program('command', ['failed']), program('check', [])], 16, 'Your test failed: command. No guarantee'],
    [[program('app', ['failed', 'stopped'])], 16, 'Your test failed: app.'],
    [[program('command', ['succeeded']), program('check', ['failed'])], 16, 'Your test failed: check.'],
    [[program('command', ['stopped']), program('check', [])], 1, 'Inconclusive'],
  ])('case %# has its exit code and summary', (programs, code, words) => {
    const verdict = evaluateRun(busyEvidence({ programs }));
    expect(verdict.summary).toContain(words);
    expect(verdictToExitCode(verdict, true, false)).toBe(code);
  });

  test('a violation by kvorum takes precedence over a failed program', () => {
    const verdict = evaluateRun(evidence({ operations: staleOperations(), programs: [program('check', ['failed'])] }));
    expect(verdictToExitCode(verdict, true, false)).toBe(10);
  });

  test('a command that exits before the first fault has too little coverage', () => {
    const early = { faults: [], loadToNs: loadFromNs + 1e8, programs: [program('command', ['succeeded'])] };
    const { coverage } = evaluateRun(busyEvidence(early));
    expect(coverage.isEnough).toBe(false);
    expect(coverage.words).toContain('The faults end when the command exits');
  });
});

describe('a program that was not exercised', () => {
  const connected = (role: ProgramRecord['role']): ProgramRecord =>
    program(role, [role === 'app' ? 'stopped' : 'succeeded']);
  const absent = (role: ProgramRecord['role']): ProgramRecord => ({ ...connected(role), connectionCount: 0 });
  const faults = [fault({ programs: ['app', 'command'] }), fault({ id: 2, kind: 'app-pause', programs: ['app'] })];
  const plan = makePlan({ seed: 7, nodes: 3, durationMs: 8_000, faults: ['kill'] });
  const evaluate = (programs: ProgramRecord[], part = {}) =>
    evaluateRun(busyEvidence({ plan, programs, faults, ...part }));

  test.each([
    [[absent('app')], 'app'],
    [[absent('command'), absent('app'), connected('check')], 'command, app'],
  ])('fails the run if no command or service connected: case %#', (programs, ids) => {
    const verdict = evaluate(programs);
    expect(verdict.summary).toMatch(new RegExp(`^Your test failed: ${ids} never connected.*KVORUM_ENDPOINTS`));
    expect(verdictToExitCode(verdict, true, false)).toBe(16);
  });

  test('earns a warning if another one connected, unless it is the load generator', () => {
    const verdict = evaluate([absent('command'), connected('app'), absent('check')]);
    expect(verdict.summary).toMatch(/^Your test passed\. Not tested: check \(never connected\)\. Built-in load: /);
    expect(verdictToExitCode(verdict, true, false)).toBe(0);
    expect(verdict.warnings).toEqual(['Not tested: check (never connected).']);
    expect(verdict.programs.map(({ words }) => words)).toEqual([
      'never connected to KVORUM_ENDPOINTS; met 1 fault (1 kill)',
      '3 connections; met 2 faults (1 kill, 1 app-pause)',
      'never connected to KVORUM_ENDPOINTS; ran after the faults',
    ]);
  });

  test('is named if it is the check, unless the check did not run', () => {
    expect(evaluate([absent('check')]).summary).toContain('Not tested: check (never connected).');
    expect(evaluate([connected('app'), connected('check')]).summary).not.toContain('Not tested');
    const notRun = { ...absent('check'), processes: [] };
    expect(evaluate([program('command', ['failed']), notRun]).summary).not.toContain('Not tested');
  });

  test('is reported in the first line if it connected and changed no key, with the same exit code', () => {
    const idle = evaluate([connected('app')], { programChangeCount: 0 });
    expect(idle.headline).toBe('Your test passed. Your programs changed no key during the faults.');
    expect(idle.warnings).toEqual([expect.stringContaining('they got no work')]);
    expect(verdictToExitCode(idle, true, false)).toBe(0);
    for (const programChangeCount of [1, undefined])
      expect(evaluate([connected('app')], { programChangeCount })).toMatchObject({
        headline: 'Your test passed.',
        warnings: [],
      });
    expect(evaluate([connected('check')], { programChangeCount: 0 }).warnings).toEqual([]);
  });

  test('a service that exits is said to have done so without a quorum only if there was none', () => {
    const outage = { leadershipPeriods: evidence().leadershipPeriods.slice(0, 1) };
    const exited = [program('app', ['failed'])];
    expect(evaluate(exited, outage).warnings[0]).toMatch(/^app exited while the cluster had no quorum/);
    expect(evaluate(exited).warnings).toEqual([]);
  });

  test('is named if it connected and met no fault while it ran', () => {
    const late = fault({ programs: ['app'], fromNs: loadFromNs + 6e9, toNs: loadFromNs + 7e9 });
    expect(evaluate([connected('app')], { faults: [late] }).summary).toContain('Not tested: app (met no fault).');
  });

  test('does not fail a run that has only a check, or that was interrupted', () => {
    expect(verdictToExitCode(evaluate([absent('check')]), true, false)).toBe(0);
    expect(verdictToExitCode(evaluate([absent('app')], { isInterrupted: true }), true, false)).toBe(130);
  });

  test('a lease that no fault outlasted is in the summary, with a warning that names a duration', () => {
    const untestedLease = { reason: 'tooShort', description: 'the lock "a" (TTL 15.0 s)', secondsNeeded: 50 };
    const { summary, warnings, result } = evaluate([connected('app')], { untestedLease });
    expect(result).toBe('holds');
    expect(summary).toContain('Not tested: the expiry of the lock "a" (TTL 15.0 s).');
    expect(warnings).toEqual([expect.stringMatching(/^No pause outlasted the lock "a".*--seconds 50 is enough/)]);
  });

  test('a cluster without a leader for most of the run earns a warning', () => {
    const { leadershipPeriods, statePeriods } = evidence();
    const leaderless = {
      leadershipPeriods: leadershipPeriods.slice(0, 1),
      statePeriods: statePeriods.filter(({ state, term }) => state !== 'leader' || term === 2),
    };
    expect(evaluate([connected('app')]).warnings).toEqual([]);
    expect(evaluate([connected('app')], leaderless).warnings).toEqual([
      expect.stringContaining('had no leader for 88 %'),
    ]);
  });
});

test('the report has the last lines of a failed check, and the command that opens the data', () => {
  const lines = Array.from({ length: 30 }, (_, index) => ({ atNs: loadFromNs, text: `<line ${index}>` }));
  const seen = busyEvidence({ programs: [{ ...program('check', ['failed']), lines }] });
  const [header] = renderReport(seen, evaluateRun(seen), '', "kvorum dev --data-dir '<out>'").split('</header>');
  expect(header).toMatch(/<code>&lt;line 10&gt;\n[^]*&lt;line 29&gt;<\/code>/);
  expect(header).toContain('kvorum dev --data-dir &#39;&lt;out&gt;&#39;');
});

test('the report has output and exits in order with the faults, and keeps them as text', () => {
  const markup = '</script><img src=x>\u001b\u202e';
  const seen = busyEvidence({ programs: [program('command', ['failed'], markup)], repeatCommand: `chaos ${markup}` });
  const html = renderReport(seen, evaluateRun(seen));
  for (const part of ['<img', '\u001b', '\u202e']) expect(html).not.toContain(part);
  expect(html).toMatch(/started: run-command[^]*class="fault"[^]*class="output".*&lt;img src=x&gt;[^]*class="failure"/);
});

test('services get every kind of fault within 30 s, and do not change the other faults of a seed', () => {
  for (let seed = 0; seed < 50; seed++) {
    const options = { seed, nodes: 3, durationMs: 30_000 };
    const plan = (faults: typeof appFaults) =>
      makePlan({ ...options, faults }).faults.map((one) => ({ ...one, id: 0 }));
    const all = plan([...defaultFaults, ...appFaults]);
    expect(all.map(({ kind }) => kind)).toEqual(expect.arrayContaining([...appFaults]));
    expect(all.filter(({ kind }) => !appFaults.includes(kind))).toEqual(plan(defaultFaults));
  }
});

test('a service that needs 20 s to start gets to run, and is then killed again', async () => {
  let [second, startedAt, dialCount] = [0, 0, 0];
  const uptimes: number[] = [];
  const apps = {
    appIds: ['app1'],
    lastAppExitNs: -Infinity,
    startApp: () => void (startedAt = second),
    stopApp: () => Promise.resolve(void uptimes.push(second - startedAt)),
    signalApp: () => undefined,
  };
  const faults = new AppFaults(apps, { dialCount: () => dialCount }, { nowNs: () => second * 1e9 });
  for (second = 1; second <= 75; second++) {
    if (second - startedAt === 20) dialCount++;
    await faults.inject('app-kill', new Prng(1), () => Promise.resolve());
  }
  expect(uptimes).toEqual([1, 2, 4, 8, 16, 20, 20]);
});

test('only a run without programs has the storage faults by default', () => {
  const programs = { command: ['true'], appCommands: [], checkCommand: undefined, timeoutMs: 5_000 };
  expect(defaultFaultsFor(false, undefined)).toEqual([...defaultFaults, 'hung-log', 'hung-store', 'slow-disk']);
  expect(defaultFaultsFor(false, programs)).toEqual(defaultFaults);
  expect(defaultFaultsFor(false, { ...programs, appCommands: ['a'] })).toEqual([...defaultFaults, ...appFaults]);
});

test('the repeat command has everything that determines the plan, quoted for a shell', () => {
  const settings = { seed: 7, seconds: 20, nodes: 5, clients: 2, keys: 1 };
  const start = 'kvorum chaos --seed 7 --nodes 5 --seconds 20 --clients 2 --keys 1';
  expect(formatRepeatCommand({ ...settings, faults: [...defaultFaults, ...storageFaults] })).toBe(start);
  expect(formatRepeatCommand({ ...settings, faults: defaultFaults, port: 9000 })).toContain('--nodes 5 --port 9000');
  const programs = { command: ['echo', "it's", ''], appCommands: ['a $B'], checkCommand: 'c', timeoutMs: 5_000 };
  expect(formatRepeatCommand({ ...settings, faults: ['app-kill', 'kill'], tls: true, programs })).toBe(
    `${start} --faults app-kill,kill --tls --app 'a $B' --check c --command-timeout 5000ms -- echo 'it'\\''s' ''`,
  );
});

test('the repeat command of a run with programs names its faults unless it had the default plan', () => {
  const programs = { command: ['true'], appCommands: [], checkCommand: undefined, timeoutMs: 5_000 };
  const settings = { seed: 7, seconds: 20, nodes: 3, clients: 3, keys: 1, faults: defaultFaults, programs };
  expect(formatRepeatCommand(settings)).toContain('--faults');
  expect(formatRepeatCommand({ ...settings, isPaced: true })).not.toContain('--faults');
});

test('the repeat command for a running cluster has the certificate files, and no secret', () => {
  const tls = { ca: 'ca.crt', cert: 'my user.crt', key: 'user.key', passphrase: 'secret' };
  const settings = { seed: 7, seconds: 20, nodes: 3, clients: 3, keys: 1, faults: [], endpoints: ['db:7401'] };
  const command = formatRepeatCommand({ ...settings, credentials: { tls, token: 'secret' } });
  expect(command).toContain("--endpoints db:7401 --ca ca.crt --cert 'my user.crt' --key user.key");
  expect(command).not.toContain('secret');
  const inline = { tls: { key: '-----BEGIN PRIVATE KEY-----\nsecret' }, token: undefined };
  expect(formatRepeatCommand({ ...settings, credentials: inline })).not.toContain('secret');
});

test('--faults takes groups beside single faults', () => {
  expect(parseFaults('kill,partition')).toEqual(['kill', 'one-way', 'isolate', 'split', 'ring', 'flapping']);
  const others = ['members', 'certificates', 'rot', 'loss', 'rescue'];
  expect([...parseFaults('network,process,disk,app'), ...others].sort()).toEqual([...faultNames].sort());
  expect(() => parseFaults('constructor')).toThrow(/is not one of .*partition/);
});

test("the report has a short headline, and the programs' keys before the built-in load", () => {
  const keyHistory = { changes: [], omittedCount: 0, gaps: [] };
  const seen = busyEvidence({ programs: [program('app', ['stopped'])], keyHistory });
  const html = renderReport(seen, evaluateRun(seen));
  expect(html).toContain('<h1>Your test passed.</h1>');
  expect(html.match(/(?<=<h2>)(Your keys|Timeline|Built-in load)/g)).toEqual([
    'Your keys',
    'Timeline',
    'Built-in load',
  ]);
});

test('a node advertises only proxies, also for a replacement member', () => {
  const members = ['n1', 'n2.1f0c77ab'].map((nodeId, index) => ({ nodeId, address: `node:${index + 1}` }));
  const view = new ClusterView('n1', members, 'n1', new Map(Object.entries({ n1: 'proxy:1', n2: 'proxy:2' })));
  expect(view.servingMembers.map(({ address }) => address)).toEqual(['proxy:1', 'proxy:2']);
  expect(view.otherMembers.map(({ address }) => address)).toEqual(['node:2']);
});

test("a failure quotes the error line of Node's crash, not its version", () => {
  const lines = ["Error: Cannot find module 'x'", '    at load (loader:1:1)', '', 'Node.js v24.0.0'];
  const crashed = { ...program('check', ['failed']), lines: lines.map((text) => ({ atNs: loadFromNs, text })) };
  expect(checkProgram(crashed).words).toContain("its last output: Error: Cannot find module 'x'");
});
