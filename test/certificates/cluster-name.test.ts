// A CA carries its cluster's name, at every permitted length.

import { X509Certificate } from 'node:crypto';
import { expect, test } from 'vitest';
import { caClusterName, createCa, generateKey } from '../../src/certificates/issue.js';

const caFor = (name: string): X509Certificate =>
  new X509Certificate(createCa(name, generateKey(), { fromMs: 0, toMs: 1_000 }));

test.each([1, 57, 58, 64])('a cluster name of %i characters is read back from its CA', (length) => {
  const name = 'c'.repeat(length);
  expect(caClusterName(caFor(name))).toBe(name);
});

test('a name that fits into the organization keeps the subject of earlier releases', () => {
  const name = 'c'.repeat(57);
  expect(caFor(name).subject).toBe(`O=kvorum ${name}\nCN=authority`);
});
