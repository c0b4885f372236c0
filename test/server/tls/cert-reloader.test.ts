// Reloading a node's certificate files. The node must keep running whatever happens to them.

import {
  appendFileSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { certificateFingerprint } from '../../../src/certificates/verify.js';
import { loadDenyList, loadTlsPolicy, tlsFilesVersion, type TlsConfig } from '../../../src/server/config/tls.js';
import type { NodeEvent } from '../../../src/server/events.js';
import { CertificateReloader } from '../../../src/server/tls/cert-reloader.js';
import { systemClock } from '../../../src/server/platform.js';
import type { TlsPolicy } from '../../../src/transport/tls-policy.js';
import { caOf, issued } from '../../certificates/helpers.js';
import { makeCa } from '../../certificates/pki.js';
import { ManualTimers } from '../../fake-time.js';

const dayMs = 86_400_000;
const directories: string[] = [];
afterEach(() => {
  for (const directory of directories.splice(0)) rmSync(directory, { recursive: true, force: true });
});

/**
 * The certificate files of n1 and their reloader, which polls when `poll` is called. `meanwhile` runs during
 * startup, after the files were read.
 */
function watched(meanwhile = (_certs: string): void => undefined): {
  certs: string;
  reported: NodeEvent['kind'][];
  used: () => number;
  /** The deny list in use. */
  denied: readonly string[];
  poll: () => void;
  own: CertificateReloader;
  /** Sets the clock to this many days before the certificate expires, and polls. */
  leave: (days: number) => void;
} {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-own-'));
  directories.push(directory);
  const certs = join(directory, 'certs');
  mkdirSync(certs);
  const { ca, cert, key } = issued(
    makeCa('root', { during: { fromMs: 0, toMs: Date.now() + 999 * dayMs } }),
    'node/n1',
    {
      during: { fromMs: 0, toMs: Date.now() + 100 * dayMs },
    },
  );
  for (const [name, text] of Object.entries({ 'ca.crt': ca, 'node-n1.crt': cert, 'node-n1.key': key })) {
    writeFileSync(join(certs, name), text);
  }
  const tls: TlsConfig = { cluster: 'shop', folder: certs, clients: 'required', names: new Map() };
  const load = (): ReturnType<typeof loadTlsPolicy> => loadTlsPolicy(tls, 'n1', Date.now(), undefined);
  const reported: NodeEvent['kind'][] = [];
  const timers = new ManualTimers();
  let used = 0;
  let wallMs = Date.now();
  const denied: string[] = [];
  const options = {
    clock: { ...systemClock, wallMs: () => wallMs },
    timers,
    report: ({ kind }: NodeEvent) => void reported.push(kind),
    load,
    loadDenyList: () => loadDenyList(tls, 'n1'),
    filesVersion: () => tlsFilesVersion(tls, 'n1'),
    applyPolicy: (policy: TlsPolicy) => {
      used++;
      denied.splice(0, Infinity, ...policy.rules.denyList);
    },
  };
  const [version, proofs] = [options.filesVersion(), load()];
  meanwhile(certs);
  const own = new CertificateReloader(options as never, proofs, version);
  expect(own.warnings).toBe('');
  const leave = (days: number): void => {
    wallMs += own.remainingValidityMs - days * dayMs;
    timers.fireNewest();
  };
  return { leave, certs, reported, used: () => used, denied, poll: () => timers.fireNewest(), own };
}

test('inaccessible files change nothing, and are reported once', () => {
  const { certs, reported, poll } = watched();
  poll();
  expect(reported).toEqual([]);
  // As if the directory's owner had changed.
  renameSync(certs, `${certs}.old`);
  symlinkSync(certs, certs);
  poll();
  poll();
  expect(reported).toEqual(['certificatesRefused']);
  rmSync(certs);
  renameSync(`${certs}.old`, certs);
  poll();
  expect(reported).toEqual(['certificatesRefused', 'certificatesRead']);
});

test('a half-written file is not used by any part of the node', () => {
  const { certs, reported, used, poll } = watched();
  appendFileSync(join(certs, 'node-n1.crt'), '-----BEGIN CERTIFICATE-----\nMIIBxT');
  poll();
  expect(reported).toEqual(['certificatesRefused']);
  expect(used()).toBe(0);
});

test('a change during startup is picked up', () => {
  const { reported, poll } = watched((certs) => writeFileSync(join(certs, 'denied'), 'kvorum://shop/user/lost'));
  poll();
  expect(reported).toEqual(['certificatesRead']);
});

test('an unreadable deny list is not treated as empty', () => {
  const { certs, reported, used, poll } = watched();
  writeFileSync(join(certs, 'denied'), 'kvorum://shop/user/lost');
  poll();
  rmSync(join(certs, 'denied'));
  symlinkSync('nowhere', join(certs, 'denied'));
  poll();
  expect(reported).toEqual(['certificatesRead', 'certificatesRefused']);
  expect(used()).toBe(1);
});

test('the deny list takes effect even if other files are broken, and no extra client is admitted', () => {
  const { certs, reported, denied, poll } = watched();
  const [first, second] = ['kvorum://shop/user/first', 'kvorum://shop/user/second'];
  writeFileSync(join(certs, 'denied'), first);
  poll();
  writeFileSync(join(certs, 'node-n1.key'), 'no key');
  writeFileSync(join(certs, 'denied'), second);
  poll();
  expect(reported).toEqual(['certificatesRead', 'certificatesRefused']);
  expect(denied).toEqual([first, second]);
  writeFileSync(join(certs, 'denied'), 'nobody');
  poll();
  expect(denied).toEqual([first, second]);
});

test('the certificate of another node is rejected, with advice that works', () => {
  const { certs } = watched();
  for (const end of ['crt', 'key']) copyFileSync(join(certs, `node-n1.${end}`), join(certs, `node-n2.${end}`));
  const tls: TlsConfig = { cluster: 'shop', folder: certs, clients: 'required', names: new Map() };
  // While the file exists, `kvorum cert node` refuses to issue another, and `renew` refuses to sign this one.
  const message =
    /node-n2.crt belongs to kvorum:\/\/shop\/node\/n1, but this is node n2: .*remove the file and its key/;
  expect(() => loadTlsPolicy(tls, 'n2', Date.now(), undefined)).toThrow(message);
});

test('the trusted CAs have distinct labels in the metrics', () => {
  const { certs, own, poll } = watched();
  const before = own.caExpiries.map(({ label }) => label);
  const next = caOf();
  appendFileSync(join(certs, 'ca.crt'), next.pem);
  poll();
  expect(own.caExpiries.map(({ label }) => label)).toEqual([...before, certificateFingerprint(next.certificate)]);
  expect(own.caExpiries[1]?.leftMs).toBeGreaterThan(29 * dayMs);
});

test('the log warns once at 30, 7 and 1 days before expiry, and the status during the last week', () => {
  const { reported, own, leave } = watched();
  const ends = (days: string): string => `the certificate of this node expires in ${days} days`;
  for (const [days, isWarned, warning] of [
    [30.1, false, ''],
    [30, true, ''],
    [7.1, false, ''],
    [7, true, ends('7.0')],
    [1.1, false, ends('1.1')],
    [1, true, ends('1.0')],
    [-0.1, false, 'the certificate of this node has expired: run kvorum cert renew'],
  ] as const) {
    leave(days);
    expect([days, reported.splice(0), own.warnings]).toEqual([days, isWarned ? ['certificateEnds'] : [], warning]);
  }
  // The warnings restart after a reload.
  own.reloadAndReport();
  leave(30);
  expect(reported).toEqual(['certificatesRead', 'certificateEnds']);
});
