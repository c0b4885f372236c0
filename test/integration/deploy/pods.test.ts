// Runs the chart's rendered pod commands as local processes, with TLS, through the procedures of
// docs/operations/kubernetes.md. Each test continues with the cluster of the previous one.

import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { KvorumClient } from '../../../src/client/index.js';
import { blocksOf, readPage } from '../../e2e/doc-examples.js';
import { cleanUpAll, connectTo, runCommand, temporaryDirectory } from '../../e2e/processes.js';
import { freePorts } from '../../ports.js';
import { retryWhileUnresponsive } from '../../e2e/unresponsive.js';
import { until } from '../../waiting.js';
import { describeWithProgram } from '../programs.js';
import { render } from './chart.js';
import { Pods } from './pods.js';

const page = blocksOf(readPage('operations/kubernetes.md'), 'sh').join('');
const ordinals = [0, 1, 2];

let pods: Pods;
let client: KvorumClient;
let writes = 0;

afterAll(cleanUpAll);

/** Creates the certificates with the page's commands, and returns their directory. */
async function createSecrets(): Promise<string> {
  const cwd = temporaryDirectory();
  for (const [, words = ''] of page.matchAll(/^kvorum (cert .*)$/gm)) {
    const { code, stderr } = await runCommand(words.split(' '), { cwd });
    expect(code, stderr).toBe(0);
  }
  const read = (name: string): string => readFileSync(join(cwd, 'certs', name), 'utf8');
  for (const n of ordinals) {
    const host = `kvorum-${n}.kvorum-peers.default.svc.cluster.local`;
    expect(new X509Certificate(read(`node-kvorum-${n}.crt`)).checkHost(host)).toBe(host);
  }
  const owners = [...ordinals.map((n) => [`kvorum-${n}`, `node-kvorum-${n}`]), ['kvorum-client', 'user-admin']];
  for (const [secret, file] of owners) {
    const files = {
      'ca.crt': read('ca.crt'),
      'tls.crt': read(`${file}.crt`),
      'tls.key': read(`${file}.key`),
    };
    pods.secrets.set(`${secret}-tls`, files);
  }
  return join(cwd, 'certs');
}

/** The page's step for a lost volume: a token from another pod, stored under the pod's name. */
async function admit(ordinal: number): Promise<void> {
  const [, words = ''] = /kubectl exec kvorum-0 -- kvorum (member token [^)]*)\)/.exec(page) ?? [];
  const { code, stdout, stderr } = await pods.exec(0, words.split(' '));
  expect(code, stderr).toBe(0);
  pods.secrets.set('kvorum-join', { [`kvorum-${ordinal}`]: stdout.trim() });
}

async function untilThreeVoters(): Promise<string[]> {
  return until(async () => {
    const members = await client.members.list();
    const isDone = members.length === 3 && members.every(({ role }) => role === 'voter');
    return isDone && members.map(({ id }) => id).sort();
  }, 'three voters');
}

async function write(): Promise<void> {
  await client.put(`key/${writes}`, 'value');
  writes++;
}

describeWithProgram('helm', 'the pods of the chart', (helm) => {
  beforeAll(async () => {
    pods = new Pods(await render(helm), await freePorts(6));
    const directory = await createSecrets();
    const [ca, cert, key] = ['ca.crt', 'user-admin.crt', 'user-admin.key'].map((name) => join(directory, name));
    client = await connectTo(
      ordinals.map((ordinal) => pods.addressOf(ordinal)),
      { ca, cert, key },
    );
  });

  test('first start: a pod is live but not ready until all pods run', async () => {
    pods.start(0);
    await pods.untilPasses(0, 'startupProbe');
    expect(await pods.passes(0, 'livenessProbe')).toBe(true);
    expect(await pods.passes(0, 'readinessProbe')).toBe(false);
    pods.start(1);
    pods.start(2);
    for (const ordinal of ordinals) await pods.untilPasses(ordinal, 'readinessProbe');
    await write();
    expect(await untilThreeVoters()).toEqual(['kvorum-0', 'kvorum-1', 'kvorum-2']);
  });

  test('a pod that lost its volume is refused, and returns under its name with a token', async () => {
    await pods.loseVolume(2);
    await write();
    const refused = await pods.start(2).result;
    expect(refused.code).toBe(1);
    expect(refused.stderr).toMatch(/different data directory[^]*a token from .*\/join\/kvorum-2/);
    await admit(2);
    pods.start(2);
    await pods.untilPasses(2, 'readinessProbe');
    expect(await untilThreeVoters()).toEqual([
      'kvorum-0',
      'kvorum-1',
      expect.stringMatching(/^kvorum-2\.[0-9a-f]{8}$/),
    ]);
  });

  test('a rolling restart with new settings keeps the members and fails no write', async () => {
    const before = await untilThreeVoters();
    pods.manifests = await render(helm, { settings: { history: { revisionsMin: 20_000 } } });
    for (const ordinal of [2, 1, 0]) {
      const [exit] = await Promise.all([pods.exited(ordinal, 'SIGTERM'), write()]);
      expect(exit?.code, exit?.stderr).toBe(0);
      await write();
      pods.start(ordinal);
      await pods.untilPasses(ordinal, 'readinessProbe');
    }
    expect(await untilThreeVoters()).toEqual(before);
  });

  test('a removed member exits with 9, also when it is restarted', async () => {
    const { code, stderr } = await retryWhileUnresponsive(() => pods.exec(0, ['member', 'remove', 'kvorum-2']));
    expect(code, stderr).toBe(0);
    expect((await pods.exited(2))?.code).toBe(9);
    expect((await pods.start(2).result).code).toBe(9);
  });

  test('a used token admits no second volume, and a new one adds a pod that is not a member', async () => {
    await pods.loseVolume(2);
    expect((await pods.start(2).result).stderr).toContain('is valid only once');
    await admit(2);
    pods.start(2);
    await pods.untilPasses(2, 'readinessProbe');
    await untilThreeVoters();
    // Without pod 0, the quorum needs the new member.
    await pods.exited(0, 'SIGKILL');
    await write();
    expect(await client.count({ prefix: 'key/' })).toBe(writes);
  });

  test('the pod that bootstrapped the cluster creates no second one after losing its volume', async () => {
    await pods.loseVolume(0);
    const { code, stderr } = await pods.start(0).result;
    expect(code).toBe(1);
    expect(stderr).toContain('node kvorum-0 is a member, but was started with a different data directory');
  });
});
