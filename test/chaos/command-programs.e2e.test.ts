// `kvorum chaos` with the user's programs, from the command line.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { waitTimeoutMs } from '../waiting.js';
import {
  cleanUpAll,
  commandPath,
  connectTo,
  pressCtrlC,
  processRuns,
  runCommand,
  temporaryDirectory,
  untilGone,
} from '../e2e/processes.js';
import { startPausing } from './paused-program.js';

afterEach(cleanUpAll);

const addressesIn = (text: string): string[] => [...new Set(text.match(/127\.0\.0\.1:\d+/g))].sort();

test('programs learn no address of a node or a peer link in any protocol, and Ctrl-C leaves no process', async () => {
  const { out, running, app, command, untilPaused } = await startPausing();
  expect(new Set([...app.endpoints, ...command.endpoints]).size).toBe(6);
  expect(running.stderr()).toContain('command | token file: none');
  const kv = await connectTo(command.endpoints);
  const advertised = addressesIn(JSON.stringify(await kv.members.list()));
  expect(advertised).toHaveLength(3);
  const files = ['n1', 'n2', 'n3'].map((id) => readFileSync(join(out, 'data', `cluster-${id}.json`), 'utf8'));
  expect(addressesIn(files.join()).filter((address) => advertised.includes(address))).toEqual([]);
  expect(addressesIn(JSON.stringify((await kv.status()).nodes))).toEqual(advertised);
  await kv.close();
  for (const endpoint of [...command.endpoints, ...advertised]) {
    const post = { method: 'POST', body: '{}', headers: { 'content-type': 'application/json' } };
    const responses = [fetch(`http://${endpoint}/v1/status`), fetch(`http://${endpoint}/v3/cluster/member/list`, post)];
    for (const response of responses) expect(addressesIn(await (await response).text())).toEqual(advertised);
  }

  await untilPaused();
  pressCtrlC(running);
  const { code, stdout, stderr } = await running.result;
  expect(code, stdout + stderr).toBe(130);
  expect([app.pid, command.pid].filter(processRuns)).toEqual([]);
  expect(readFileSync(join(out, 'report.html'), 'utf8')).toContain('app-pause: SIGSTOP to app1');
});

test.each([
  [['--', 'no-such-program'], 'cannot run "no-such-program": command not found'],
  [['--', 'node app.js'], 'give the program and its arguments as separate words'],
  [['--check', './missing.sh now', '--', 'true'], '--check: cannot run "./missing.sh"'],
  [['--app', ' '], 'It must not be empty'],
  [['--port', '65534'], '--port 65534 is too high for 3 nodes'],
  [['--port', '9000', '--endpoints', '127.0.0.1:1'], '--port applies to a cluster that chaos starts'],
  [['--faults', 'app-kill'], '--faults app-kill needs --app'],
  [['--endpoints', '127.0.0.1:1', '--', 'true'], 'addresses that bypass the faults'],
])('%j is rejected before anything starts', async (flags, message) => {
  const { code, stderr } = await runCommand(['chaos', ...flags]);
  expect(stderr).toContain(message);
  expect(code).toBe(2);
});

test('no process of a program outlives a SIGKILL of kvorum chaos', async () => {
  const { running, app, command, untilPaused } = await startPausing();
  await untilPaused();
  running.child.kill('SIGKILL');
  await untilGone([app.pid, command.pid]);
});

test('a program that locks the run out gets an explanation, not a violation', async () => {
  const kvorum = `"${process.execPath}" "${commandPath}"`;
  const script = `${kvorum} access user put admin --role root && export KVORUM_TOKEN=$(${kvorum} access token create admin) && ${kvorum} access enable`;
  const flags = ['--faults', 'none', '--clients', '1', '--command-timeout', `${waitTimeoutMs}ms`];
  const out = join(temporaryDirectory(), 'out');
  const { code, stderr } = await runCommand(['chaos', ...flags, '--out', out, '--', 'sh', '-c', script]);
  expect(stderr).toContain('a program turned access control on');
  expect(code).toBe(2);
});
