// The script with which the guide moves the keys from kvorum back to etcd.

import { dirname, delimiter } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { blocksOf, readPage } from '../../../e2e/doc-examples.js';
import { GrpcClient } from '../../../e2e/grpc-client.js';
import { cleanUpAll, startProgram, temporaryDirectory } from '../../../e2e/processes.js';
import { waitTimeoutMs } from '../../../waiting.js';
import { describeWithProgram } from '../../programs.js';
import { Etcd } from '../etcd.js';
import { startKvorum } from './node.js';

afterAll(cleanUpAll);

describeWithProgram('etcd', 'the way back to etcd', (program) => {
  test('the script of the guide copies every key and value', async () => {
    const [source, target] = [await startKvorum(), `127.0.0.1:${(await Etcd.start(program)).port}`];
    const [kvorum, etcd] = [new GrpcClient(source), new GrpcClient(target)];
    const puts = [
      { key: '\0\xff\n', value: Buffer.from([0, 10, 255]) },
      { key: 'empty' },
      { key: '\xff', value: Buffer.alloc(200_000, 1) },
      ...Array.from({ length: 50 }, (_, at) => ({ key: `users/${at}`, value: Buffer.from(String(at)) })),
    ];
    await kvorum.call('KV.Txn', { success: puts.map((request_put) => ({ request_put })) });
    const script = blocksOf(readPage('guides/etcd.md'), 'sh').find((block) => block.includes('make-mirror')) ?? 'false';
    const environment = {
      KVORUM_ENDPOINTS: source,
      ETCD_ENDPOINT: target,
      ETCDCTL_DIAL_TIMEOUT: `${waitTimeoutMs}ms`,
      ETCDCTL_COMMAND_TIMEOUT: `${waitTimeoutMs}ms`,
      PATH: dirname(program) + delimiter + (process.env['PATH'] ?? ''),
    };
    const command = startProgram('sh', ['-c', `cd "$0"\n${script}`, temporaryDirectory()], { environment });
    const { code, stderr } = await command.result;
    expect(code, stderr).toBe(0);
    const readAll = async (client: GrpcClient): Promise<string[][]> => {
      const { kvs } = await client.call('KV.Range', { key: '\0', range_end: '\0' });
      return kvs.map(({ key, value }) => [key, Buffer.from(value).toString('hex')]);
    };
    const copied = await readAll(etcd);
    expect(copied).toHaveLength(puts.length);
    expect(copied).toEqual(await readAll(kvorum));
  });
});
