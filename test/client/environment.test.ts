// `connect` without endpoints takes them, and its certificates, from the environment.

import { afterEach, expect, test, vi } from 'vitest';
import { withEnvironment } from '../../src/client/runtime/environment.js';
import { connect, type ConnectOptions } from '../../src/client/index.js';

const endpoints = { KVORUM_ENDPOINTS: ' a:1, wss://b:2,\r' };
const files = {
  KVORUM_CA: 'ca.crt\r',
  KVORUM_CERT: 'me.crt',
  KVORUM_CERT_KEY: 'me.key',
  KVORUM_KEY_PASSPHRASE: ' p ',
};
const empty = Object.fromEntries(Object.keys(files).map((name) => [name, '']));
const tlsOf = ({ tls }: ConnectOptions): unknown => (typeof tls === 'function' ? tls() : tls);

afterEach(() => vi.unstubAllEnvs());

test('endpoints and TLS come from the variables of the command line', () => {
  const options = withEnvironment({ timeoutMs: 5 }, { ...endpoints, ...files });
  expect(options).toMatchObject({ timeoutMs: 5, endpoints: ['a:1', 'wss://b:2'] });
  expect(tlsOf(options)).toEqual({ ca: 'ca.crt', cert: 'me.crt', key: 'me.key', passphrase: ' p ' });
});

test('an empty variable counts as unset', () => {
  expect(withEnvironment({}, { ...endpoints, ...empty }).tls).toBeUndefined();
  expect(tlsOf(withEnvironment({}, { ...endpoints, ...empty, KVORUM_CA: 'ca.crt' }))).toEqual({
    ca: 'ca.crt',
  });
  for (const KVORUM_ENDPOINTS of [undefined, '', ' , ']) {
    expect(() => withEnvironment({}, { KVORUM_ENDPOINTS })).toThrow('or set KVORUM_ENDPOINTS');
  }
});

test('options win: with endpoints no variable is read', () => {
  expect(withEnvironment({ endpoints: ['c:3'] }, { ...endpoints, ...files })).toEqual({ endpoints: ['c:3'] });
  expect(withEnvironment({ tls: { ca: 'own' } }, { ...endpoints, ...files }).tls).toEqual({ ca: 'own' });
});

test('connect reads the environment of the process, and refuses what is wrong before it dials', async () => {
  vi.stubEnv('KVORUM_ENDPOINTS', '');
  await expect(connect()).rejects.toThrow('connect has no endpoints');
  vi.stubEnv('KVORUM_ENDPOINTS', 'no-port');
  await expect(connect()).rejects.toThrow('not "no-port"');
});

test('KVORUM_SERVERNAME sets the server name', () => {
  const { tls } = withEnvironment({}, { KVORUM_ENDPOINTS: 'a:1', KVORUM_SERVERNAME: 'db.example' });
  expect(typeof tls === 'function' && tls()).toEqual({ servername: 'db.example' });
});
