// The user's programs in a chaos run: their faults in the plan, their verdict and exit code, their part of the
// report, and the command that repeats the run.

import { describe, expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { AppFaults } from '../../src/chaos/faults/app-faults.js';
import { appFaults, defaultFaults, makePlan } from '../../src/chaos/plan.js';
import { checkProgram } from '../../src/chaos/program-check.js';
import type { ProgramProcess, ProgramRecord } from '../../src/chaos/programs.js';
import { renderReport } from '../../src/chaos/report/report.js';
import { evaluateRun } from '../../src/chaos/verdict.js';
import { formatRepeatCommand } from '../../src/cli/commands/chaos-settings.js';
import { verdictToExitCode } from '../../src/cli/commands/chaos.js';
import { ClusterView } from '../../src/server/cluster/cluster-view.js';
import { busyEvidence, evidence, loadFromNs, staleOperations } from './evidence.js';

function program(role: ProgramRecord['role'], outcomes: ProgramProcess['outcome'][], text = 'hello'): ProgramRecord {
  const span = { fromNs: loadFromNs, toNs: loadFromNs + 5e9 };
  const processes = outcomes.map((outcome) => ({ ...span, outcome, description: `has ${outcome}` }));
  const lines = [{ atNs: loadFromNs + 1.5e9, text }];
  return { id: role, role, commandLine: `run-${role} ${text}`, processes, lines, omittedLineCount: 0 };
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

test('the repeat command has everything that determines the plan, quoted for a shell', () => {
  const settings = { seed: 7, seconds: 20, nodes: 5, clients: 2, keys: 1 };
  const start = 'kvorum chaos --seed 7 --nodes 5 --seconds 20 --clients 2 --keys 1';
  expect(formatRepeatCommand({ ...settings, faults: defaultFaults })).toBe(start);
  const programs = { command: ['echo', "it's", ''], appCommands: ['a $B'], checkCommand: 'c', timeoutMs: 5_000 };
  expect(formatRepeatCommand({ ...settings, faults: ['app-kill', 'kill'], tls: true, programs })).toBe(
    `${start} --faults app-kill,kill --tls --app 'a $B' --check c --command-timeout 5000ms -- echo 'it'\\''s' ''`,
  );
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
