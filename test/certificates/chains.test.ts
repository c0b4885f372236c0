// Validation of the local chain at load time. Each result for a constraint is compared with a real handshake.

import { once } from 'node:events';
import { Duplex, PassThrough } from 'node:stream';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { describe, expect, test } from 'vitest';
import type { Credentials, TlsMaterial } from '../../src/certificates/credentials.js';
import { encodeSequence } from '../../src/certificates/der.js';
import { extensionOids } from '../../src/certificates/x509.js';
import { early, expired } from './helpers.js';
import * as pki from './pki.js';

const { certify, credentialsOf, makeCa, makeNode, pemOf } = pki;
const root = makeCa('root');
const upper = makeCa('upper', { by: root });
const lower = makeCa('lower', { by: upper });
const node = makeNode('n1', lower);

/** Whether OpenSSL accepts the certificate as both server and client, in memory. */
async function handshakeSucceeds(material: TlsMaterial): Promise<boolean> {
  const [up, down] = [new PassThrough(), new PassThrough()];
  const server = createServer({ ...material, requestCert: true, rejectUnauthorized: false });
  const socket = Duplex.from({ readable: down, writable: up });
  const client = connect({
    ...material,
    socket,
    rejectUnauthorized: false,
    checkServerIdentity: () => undefined,
  });
  const done = Promise.all([once(server, 'secureConnection'), once(client, 'secureConnect')]);
  server.emit('connection', Duplex.from({ readable: up, writable: down }));
  const [[accepted]] = (await done) as [[TLSSocket], unknown];
  return accepted.authorized && client.authorized;
}

function permutations<T>(items: readonly T[]): T[][] {
  if (items.length === 0) return [[]];
  return items.flatMap((item) => permutations(items.filter((other) => other !== item)).map((rest) => [item, ...rest]));
}

describe('the local chain', () => {
  test('is presented in order, whatever the order of its file', () => {
    for (const order of permutations([node, lower, upper, root])) {
      const { cert } = credentialsOf(root.pem, pemOf(...order), node.keyPem).toTlsMaterial();
      expect(cert).toBe(pemOf(node, lower, upper));
    }
  });

  test('is completed from the CA file, and drops duplicates and unrelated certificates', () => {
    const file = pemOf(makeCa('unrelated'), lower, node, lower);
    expect(credentialsOf(pemOf(upper, root), file, node.keyPem).toTlsMaterial().cert).toBe(pemOf(node, lower, upper));
  });

  test('uses the valid one of a certificate and its renewal', () => {
    const stale = [expired, early].flatMap((during) => makeNode('n1', lower, { key: node.key, during }));
    const oldLower = makeCa('lower', { by: upper, key: lower.key, during: expired });
    const file = pemOf(...stale, oldLower, node, lower, upper);
    expect(credentialsOf(root.pem, file, node.keyPem).toTlsMaterial().cert).toBe(pemOf(node, lower, upper));
  });

  test('keeps a cross-signed CA for peers that trust the other root', async () => {
    const other = makeCa('other');
    const crossSigned = makeCa('root', { by: other, key: root.key });
    const material = credentialsOf(root.pem, pemOf(node, crossSigned, lower, upper), node.keyPem).toTlsMaterial();
    expect(await handshakeSucceeds(material)).toBe(true);
    expect(await handshakeSucceeds({ ...material, ca: other.pem })).toBe(true);
  });

  test.each([
    ['its issuer', [lower], [node]],
    ['an intermediate above that', [upper], [node, lower]],
    ['both, while the file has the root', [lower, upper], [root, node]],
  ])('may end at %s', async (_name, trusted, file) => {
    const credentials = credentialsOf(pemOf(...trusted), pemOf(...file), node.keyPem);
    expect(await handshakeSucceeds(credentials.toTlsMaterial())).toBe(true);
  });

  test('may end at a version 1 root', async () => {
    const old = certify('old');
    const { pem, keyPem } = makeNode('n1', old);
    expect(await handshakeSucceeds(credentialsOf(old.pem, pem, keyPem).toTlsMaterial())).toBe(true);
  });

  const endedLower = makeCa('lower', { by: upper, key: lower.key, during: expired });
  const endedRoot = makeCa('root', { key: root.key, during: expired });
  const plainLower = certify('lower', { by: upper, key: lower.key, extensions: [pki.usage('client')] });

  test.each([
    ['but by CN=upper: add that CA to ca.crt or, if it is an intermediate, to tls.crt', [root], [node, lower]],
    ['but by CN=root: add that root to ca.crt', [makeCa('other')], [node, lower, upper, root]],
    ['but by CN=upper, a different CA with the same name', [makeCa('upper')], [node, lower]],
    ['but by CN=lower, which may not sign others', [root], [node, plainLower, upper]],
    ['a CA in tls.crt (CN=lower) has expired', [root], [node, endedLower, upper]],
    ['a CA in ca.crt (CN=root) has expired', [endedRoot, upper], [node, lower]],
    ['tls.crt has only CA certificates', [root], [lower, upper]],
  ])('is refused with its cause: %s', (cause, trusted, file) => {
    expect(() => credentialsOf(pemOf(...trusted), pemOf(...file), node.keyPem)).toThrow(cause);
  });
});

describe('an intermediate that is trusted without its root', () => {
  const peer = (by: pki.Issued, ...others: pki.Issued[]): { cert: string; key: string } => {
    const leaf = makeNode('n2', by);
    return { cert: pemOf(leaf, by, ...others), key: leaf.keyPem };
  };
  const trusting = (...more: pki.Issued[]): string =>
    credentialsOf(pemOf(lower, ...more), node.pem, node.keyPem).toTlsMaterial().ca;

  test('does not extend trust to its issuer or its siblings', async () => {
    const ca = trusting();
    expect(await handshakeSucceeds({ ca, ...peer(lower, upper, root) })).toBe(true);
    expect(await handshakeSucceeds({ ca, ...peer(upper, root) })).toBe(false);
    expect(await handshakeSucceeds({ ca, ...peer(makeCa('sibling', { by: upper }), upper, root) })).toBe(false);
  });

  test('is still bound by its extended key usage', async () => {
    for (const [profile, isAccepted] of [
      [{ extensions: [pki.usage('client', 'server')] }, true],
      [{ extensions: [pki.usage('server')] }, false],
      [{ extensions: [pki.usage('client')] }, false],
    ] as const) {
      const limited = makeCa('limited', { by: root, ...profile });
      expect(await handshakeSucceeds({ ca: trusting(limited), ...peer(limited) })).toBe(isAccepted);
    }
  });
});

describe('constraints on the certificate of a node', () => {
  const { bits, dns, ip, nameConstraints, uri, usage } = pki;
  const unknown = (isCritical: boolean): Uint8Array => pki.extension('1.2.3.4', encodeSequence(), isCritical);
  const ofLeaf =
    (...extensions: Uint8Array[]) =>
    (): pki.Issued[] => [makeNode('n1', root, { extensions })];
  const ofCa =
    (...extensions: Uint8Array[]) =>
    (): pki.Issued[] => {
      const by = makeCa('issuing', { by: root, extensions });
      return [makeNode('n1', by), by];
    };
  const below = (pathLength: number) => (): pki.Issued[] => {
    const top = makeCa('top', { by: root, pathLength });
    const by = makeCa('issuing', { by: top });
    return [makeNode('n1', by), by, top];
  };
  const withCommonName = (name: string) => (): pki.Issued[] => {
    const by = makeCa('issuing', { by: root, extensions: [nameConstraints('permitted', dns('example'))] });
    return [certify(name, { by, extensions: [pki.altNames(uri('kvorum://shop/node/n1'))] }), by];
  };
  const load = (make: () => pki.Issued[]): Credentials => {
    const file = make();
    return credentialsOf(root.pem, pemOf(...file), file[0]?.keyPem ?? '');
  };

  test.each([
    ['no extended key usage', ofLeaf()],
    ['digitalSignature and keyEncipherment', ofLeaf(bits(extensionOids.keyUsage, 0xa0))],
    ['nsCertType for both sides', ofLeaf(bits('2.16.840.1.113730.1.1', 0xc0))],
    ['an unknown extension that is not critical', ofLeaf(unknown(false))],
    ['a path length that is just enough', below(1)],
    ['a permitted domain', ofCa(nameConstraints('permitted', dns('other.test'), dns('DB.example')))],
    ['permitted subdomains', ofCa(nameConstraints('permitted', dns('.example')))],
    ['a permitted URI and network', ofCa(nameConstraints('permitted', uri('shop'), ip('127.0.0.0', '255.0.0.0')))],
    ['another excluded domain', ofCa(nameConstraints('excluded', dns('b.example')))],
    ['a common name that is no host', withCommonName('n1')],
  ])('allow %s', async (_name, make) => {
    const credentials = load(make);
    credentials.checkUsableAs(['server', 'client'], 'tls.crt');
    expect(await handshakeSucceeds(credentials.toTlsMaterial())).toBe(true);
  });

  test.each([
    ['the certificate lacks the extended key usage clientAuth', ofLeaf(usage('server'))],
    ['the certificate lacks the extended key usage serverAuth', ofLeaf(usage('client'))],
    ['lacks the key usage digitalSignature', ofLeaf(bits(extensionOids.keyUsage, 0x20))],
    ['nsCertType without "client"', ofLeaf(bits('2.16.840.1.113730.1.1', 0x40))],
    ['the certificate has a critical extension', ofLeaf(unknown(true))],
    ['its CA (CN=issuing) has a critical extension', ofCa(unknown(true))],
    ['its CA (CN=issuing) lacks the extended key usage clientAuth', ofCa(usage('server'))],
    ['its CA (CN=top) allows 0 intermediate CAs below it', below(0)],
    ['do not allow n1.db.example', ofCa(nameConstraints('permitted', dns('b.example')))],
    ['do not allow n1.db.example', ofCa(nameConstraints('excluded', dns('example')))],
    ['do not allow kvorum://shop/node/n1', ofCa(nameConstraints('permitted', uri('.example')))],
    ['do not allow 127.0.0.1', ofCa(nameConstraints('permitted', ip('10.0.0.0', '255.0.0.0')))],
    ['do not allow n1.other', withCommonName('n1.other')],
  ])('refuse what OpenSSL refuses: %s', async (cause, make) => {
    const credentials = load(make);
    expect(() => credentials.checkUsableAs(['server', 'client'], 'tls.crt')).toThrow(cause);
    expect(await handshakeSucceeds(credentials.toTlsMaterial())).toBe(false);
  });
});
