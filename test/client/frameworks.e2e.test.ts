// What frameworks and other runtimes do to the package: a hot reload, an empty stand-in for an optional dependency, and
// another meaning of a certificate's field. `npm run test:toolchains` has the real programs.

import { afterEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { Prng } from '../../src/base/prng.js';
import { allowsPurpose } from '../../src/certificates/constraints.js';
import * as firstKit from '../../src/kit/index.js';
import { Proxy } from '../../src/local/proxy.js';
import { makeCa, makeUser } from '../certificates/pki.js';
import { root } from '../e2e/doc-examples.js';
import { cleanUpAll, onCleanup, startProgram, startSingleNode } from '../e2e/processes.js';
import { errorOf } from '../errors.js';
import { withCluster } from '../testing/test-cluster-fixture.js';
import { waitTimeoutMs } from '../waiting.js';

afterEach(cleanUpAll);

test('after a hot reload, the new copy works with the client and the workers of the old one', async () => {
  vi.resetModules();
  const secondKit = await import('../../src/kit/index.js');
  const { ConflictError } = await import('../../src/client/index.js');
  expect(secondKit.task).not.toBe(firstKit.task);
  await withCluster(async (kv) => {
    const parents = firstKit.task(kv, 'parents/', { input: z.string(), attempts: 2 });
    const children = secondKit.task(kv, 'children/', { input: z.string() });
    const startedIds: string[] = [];
    children.work((name) => `${name} done`);
    const worker = parents.work(async (name, { tx, attempt, children: runChildren }) => {
      if (name === 'waits') return runChildren('all', children, ['child']);
      startedIds.push((await children.in(tx).start('other')).id);
      if (attempt === 1) throw new Error('once more');
    });
    worker.on('error', () => undefined);
    expect(await (await parents.start('waits')).result()).toMatchObject([{ result: 'child done' }]);
    await (await parents.start('retries')).result();
    expect(startedIds).toEqual([expect.any(String), startedIds[0]]);

    await kv.put('a', '1');
    expect(await errorOf(kv.put('a', '2', { ifAbsent: true }))).toBeInstanceOf(ConflictError);
    expect(await errorOf(kv.put('', '2'))).not.toBeInstanceOf(ConflictError);
  });
});

test('frames are masked although bufferutil is an empty module, and the application has loaded ws first', async () => {
  const { cluster, client } = await startSingleNode();
  const proxy = new Proxy({ host: '127.0.0.1', port: Number(cluster.endpoints[0]?.split(':')[1]) }, new Prng(1));
  onCleanup(() => proxy.close());
  const options = { endpoints: [`127.0.0.1:${await proxy.listen()}`], endpointsOnly: true, timeoutMs: waitTimeoutMs };
  const program = `
    import Module from 'node:module';
    const load = Module._load;
    Module._load = (name, ...rest) => (name === 'bufferutil' ? {} : load(name, ...rest));
    const { Sender } = await import('ws');
    const kv = await (await import('kvorum')).connect(${JSON.stringify(options)});
    for (const length of [1, 301, 70_001]) await kv.put(String(length), 'x'.repeat(length));
    await kv.close();
    const parts = Sender.frame(Buffer.alloc(64, 1), { mask: true, opcode: 2, generateMask: (key) => key.set([2, 4, 6, 8]) });
    console.log(Buffer.concat(parts).subarray(2, 11).join());`;
  const { result } = startProgram(process.execPath, ['--input-type=module', '--eval', program], { cwd: root });
  expect(await result).toMatchObject({ code: 0, stderr: '', stdout: '2,4,6,8,3,5,7,9,3\n' });
  for (const length of [1, 301, 70_001]) expect((await client.get(String(length)))?.text()).toBe('x'.repeat(length));
});

test("a certificate's purposes do not depend on keyUsage, which is the plain key usage on Deno", () => {
  const { certificate } = makeUser('orders', makeCa('root'));
  Object.defineProperty(certificate, 'keyUsage', { value: ['DigitalSignature'] });
  expect([allowsPurpose(certificate, 'client'), allowsPurpose(certificate, 'server')]).toEqual([true, false]);
});
