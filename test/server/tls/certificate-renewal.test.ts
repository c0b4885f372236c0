// How a node loads and watches certificates that an external CA renews: file names, early renewals, and the
// expiry of CAs.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Validity } from '../../../src/certificates/issue.js';
import { certificateFingerprint } from '../../../src/certificates/verify.js';
import { connect } from '../../../src/client/index.js';
import { loadClusterFile } from '../../../src/server/config/cluster-file.js';
import { loadDenyList, loadTlsPolicy, tlsFilesVersion, type TlsConfig } from '../../../src/server/config/tls.js';
import { loadTls } from '../../../src/server/listeners.js';
import type { NodeEvent } from '../../../src/server/events.js';
import { CertificateReloader } from '../../../src/server/tls/cert-reloader.js';
import { systemClock } from '../../../src/server/platform.js';
import type { TlsPolicy } from '../../../src/transport/tls-policy.js';
import { makeCa, makeNode, makeUser, pemOf, usage, type Issued } from '../../certificates/pki.js';
import { ManualTimers } from '../../fake-time.js';

const dayMs = 86_400_000;
const startMs = Date.now();
const lasting = (days: number): { during: Validity } => ({
  during: { fromMs: startMs - 9 * dayMs, toMs: startMs + days * dayMs },
});
const root = makeCa('root', lasting(999));
const n1 = makeNode('n1', root, lasting(100));

/** Files named as in a Kubernetes TLS secret. */
function secretOf(trusted: readonly Issued[], ...chain: Issued[]): TlsConfig {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-renewal-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const files = { cert: 'tls.crt', key: 'tls.key' };
  const tls: TlsConfig = { cluster: 'shop', folder: directory, files, clients: 'required', names: new Map() };
  write(tls, { 'ca.crt': pemOf(...trusted), 'tls.crt': pemOf(...chain), 'tls.key': chain[0]?.keyPem ?? '' });
  return tls;
}

function write({ folder: directory }: TlsConfig, files: Record<string, string>): void {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
}

const load = (tls: TlsConfig, nowMs = startMs): TlsPolicy => loadTlsPolicy(tls, 'n1', nowMs, undefined);

interface Watched {
  readonly own: CertificateReloader;
  readonly events: NodeEvent[];
  readonly used: TlsPolicy[];
  /** Sets the clock, relative to the start, and runs the periodic check. */
  readonly pollAt: (elapsedMs: number) => void;
}

function watch(tls: TlsConfig): Watched {
  const [events, used]: [NodeEvent[], TlsPolicy[]] = [[], []];
  let nowMs = startMs;
  const timers = new ManualTimers();
  const options = {
    clock: { ...systemClock, wallMs: () => nowMs },
    timers,
    report: (event: NodeEvent) => events.push(event),
    load: () => load(tls, nowMs),
    loadDenyList: () => loadDenyList(tls, 'n1'),
    filesVersion: () => tlsFilesVersion(tls, 'n1'),
    applyPolicy: (policy: TlsPolicy) => used.push(policy),
  };
  const own = new CertificateReloader(options as never, load(tls), options.filesVersion());
  const pollAt = (elapsedMs: number): void => {
    nowMs = startMs + elapsedMs;
    timers.fireNewest();
  };
  return { own, events, used, pollAt };
}

describe('configured file names', () => {
  test('may be absolute and may contain the id of the node', () => {
    const tls = secretOf([root], n1);
    write(tls, { 'n1.pem': n1.keyPem + n1.pem });
    const files = { ca: join(tls.folder, 'ca.crt'), cert: '{id}.pem', key: '{id}.pem' };
    const members = [{ id: 'n1', address: '127.0.0.1:1' }];
    write(tls, { 'cluster.json': JSON.stringify({ name: 'shop', members, tls: { folder: '.', ...files } }) });
    const parsed = loadClusterFile(join(tls.folder, 'cluster.json')).tls as TlsConfig;
    expect(load(parsed).credentials.certificate?.toString()).toBe(n1.pem);
  });

  test('must exist, including the deny list', () => {
    const tls = secretOf([root], n1);
    expect(() => load({ ...tls, files: {} })).toThrow(/node-n1.crt: there is no such file.*set tls.cert/);
    expect(() => load({ ...tls, files: { ...tls.files, denied: 'typo' } })).toThrow('typo: there is no such');
  });
});

describe('a renewal', () => {
  const during = { fromMs: startMs + 50_000, toMs: startMs + 200 * dayMs };
  const renewed = makeNode('n1', root, { key: n1.key, during });

  test('that is not valid yet is reported once and loaded when it becomes valid', () => {
    const tls = secretOf([root], n1);
    const { own, events, used, pollAt } = watch(tls);
    write(tls, { 'tls.crt': `${renewed.pem}\n` });
    for (const elapsedMs of [0, 5_000, 45_000]) pollAt(elapsedMs);
    expect(used).toEqual([]);
    expect(own.warnings).toMatch('is not valid until');
    for (const elapsedMs of [50_000, 55_000]) pollAt(elapsedMs);
    expect(used.map(({ credentials }) => credentials.certificate?.toString())).toEqual([renewed.pem]);
    expect(events.map(({ kind }) => kind)).toEqual(['certificatesRefused', 'certificatesRead']);
    expect(own.warnings).toBe('');
  });

  test('that is seconds early does not keep a node or a client from starting', async () => {
    const tls = secretOf([root], renewed);
    const options = { nodeId: 'n1', listenAddress: '127.0.0.1:1', healthAddress: undefined, passphrase: undefined };
    expect(loadTls({ ...options, tls, isInsecure: false })?.policy.credentials.certificate?.toString()).toBe(
      renewed.pem,
    );
    const given = { ca: root.pem, cert: renewed.pem, key: renewed.keyPem };
    await (await connect({ endpoints: ['127.0.0.1:1'], lazy: true, tls: given })).close();
  });

  test.each([
    ['lacks the extended key usage clientAuth', makeNode('n1', root, { extensions: [usage('server')] })],
    ['belongs to kvorum://shop/user/orders', makeUser('orders', root)],
  ])('is not loaded if it %s', (cause, { pem, keyPem }) => {
    const tls = secretOf([root], n1);
    const { own, used, pollAt } = watch(tls);
    write(tls, { 'tls.crt': `${pem}\n`, 'tls.key': keyPem });
    pollAt(0);
    expect([used, own.warnings]).toEqual([[], expect.stringContaining(cause)]);
  });
});

test('a mistyped line of the deny list does not delay the others', () => {
  const tls = secretOf([root], n1);
  const { own, used, pollAt } = watch(tls);
  write(tls, { denied: 'orders\nkvorum://shop/user/stock\n' });
  pollAt(0);
  expect(used.map(({ rules }) => [...rules.denyList])).toEqual([['kvorum://shop/user/stock']]);
  expect(own.warnings).toMatch('line 1 must be');
});

test('a node whose own CA is denied does not start', () => {
  const tls = secretOf([root], n1);
  write(tls, { denied: certificateFingerprint(root.certificate) });
  expect(() => load(tls)).toThrow('its CA (CN=root) is denied');
});

describe('the expiry of a CA', () => {
  const ending = makeCa('ending', lasting(40));
  const issuing = makeCa('ending', { by: root, ...lasting(40) });

  test.each([
    ['the own root', ending, () => secretOf([ending], makeNode('n1', ending, lasting(100)))],
    ['an intermediate', issuing, () => secretOf([root], makeNode('n1', issuing, lasting(100)), issuing)],
    ['a CA of clients', ending, () => secretOf([root, ending], n1)],
  ])('is announced in the log, the status and the metrics: %s', (_name, { certificate }, make) => {
    const { own, events, pollAt } = watch(make());
    for (const days of [9, 10.5, 11, 33.5, 34, 39.5]) pollAt(days * dayMs);
    const fingerprint = certificateFingerprint(certificate);
    const warning = { kind: 'certificateEnds', authority: 'CN=ending', fingerprint };
    expect(events).toEqual([29, 6, 0].map((daysLeft) => ({ ...warning, daysLeft })));
    expect(own.warnings).toBe('the CA certificate CN=ending expires in 0.5 days');
    expect(own.caExpiries.find(({ label }) => label === fingerprint)?.leftMs).toBeCloseTo(dayMs / 2, -4);
  });

  test('is not announced for a replaced or long expired CA that the node does not depend on', () => {
    const { own, events } = watch(secretOf([root, makeCa('root', lasting(1)), makeCa('old', lasting(-5))], n1));
    expect([events, own.warnings]).toEqual([[], '']);
  });
});
