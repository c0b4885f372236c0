// Certificates as etcd installations have them: identified by a common name, and often with both key usages.

import { expect, test } from 'vitest';
import { verifyCertificate } from '../../src/certificates/verify.js';
import { parseClusterConfig } from '../../src/server/config/cluster-file.js';
import { altNames, certify, dns, makeCa, uri, usage } from './pki.js';

const ca = makeCa('etcd-ca');
const parseNames = (names: object): ReadonlyMap<string, string> =>
  parseClusterConfig({ name: 'shop', members: [{ id: 'n1', address: 'a:1' }], tls: { names } }, 'test').tls?.names ??
  new Map();
const identityByDnsName = parseNames({
  'kube-apiserver-etcd-client': 'user/kubernetes',
  'CN=system:Admin, node 1': 'user/admin',
  'CN=lost': 'user/lost',
  'db1.example': 'node/n1',
  'orders.example': 'user/orders',
});
const rules = { cluster: 'shop', identityByDnsName, denyList: new Set(['kvorum://shop/user/lost']) };

function identify(commonName: string, ...names: Uint8Array[]): string {
  const extensions = [usage('client', 'server'), ...(names.length === 0 ? [] : [altNames(...names)])];
  const { kind, name } = verifyCertificate(certify(commonName, { by: ca, extensions }).certificate, rules);
  return `${kind}/${name}`;
}

test('a listed common name identifies a user, whatever the key usages', () => {
  expect(identify('kube-apiserver-etcd-client')).toBe('user/kubernetes');
  expect(identify('orders.example', dns('orders.example'))).toBe('user/orders');
  expect(identify('system:Admin, node 1', dns('localhost'), dns('db1.example'))).toBe('user/admin');
});

test('a common name never identifies a node', () => {
  expect(() => identify('db1.example')).toThrow('it has no kvorum:// URI');
  expect(identify('db1.example', dns('db1.example'))).toBe('node/n1');
  expect(() => parseNames({ 'cn=db1': 'node/n1' })).toThrow('a common name cannot identify a node');
});

test('a common name counts only if it is listed exactly', () => {
  for (const name of ['admin', 'system:admin, node 1', 'CN=system:Admin, node 1', 'Kube-apiserver-etcd-client'])
    expect(() => identify(name), name).toThrow('it has no kvorum:// URI');
});

test('a listed DNS name does not match the common name of a certificate for other hosts', () => {
  expect(() => identify('orders.example', dns('other.example'))).toThrow('it has no kvorum:// URI');
  expect(() => identify('other', dns('orders.example'))).toThrow('must not be usable by a server');
});

test('a kvorum URI and the deny list take precedence over a common name', () => {
  expect(identify('system:Admin, node 1', uri('kvorum://shop/node/n2'))).toBe('node/n2');
  expect(() => identify('lost')).toThrow('kvorum://shop/user/lost is denied');
});
