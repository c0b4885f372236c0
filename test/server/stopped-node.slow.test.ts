// A node embedded in a process that outlives it leaves no file of its data directory open, however it
// stopped. Work that a stop interrupts is not reported as a failure.

import { once } from 'node:events';
import fs, { mkdtempSync, readdirSync, readlinkSync, rmSync, watch } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.js';
import { parseClusterConfig, startServer, type RunningServer } from '../../src/embedded/index.js';
import { freePorts } from '../ports.js';
import { waitTimeoutMs } from '../waiting.js';

let dataDirectory: string;
const fdatasync = fs.fdatasync;

beforeEach(() => {
  dataDirectory = mkdtempSync(join(tmpdir(), 'kvorum-ended-'));
});
afterEach(() => {
  fs.fdatasync = fdatasync;
  syncBuiltinESMExports();
  rmSync(dataDirectory, { recursive: true, force: true });
});

function openFiles(): string[] {
  const numbers = readdirSync('/proc/self/fd');
  return numbers.map(linkOf).filter((path) => path.startsWith(dataDirectory));
}

function linkOf(descriptor: string): string {
  try {
    return readlinkSync(`/proc/self/fd/${descriptor}`);
  } catch {
    // This descriptor was the one that listed the directory.
    return '';
  }
}

function failSyncs(): void {
  fs.fdatasync = ((_descriptor: number, done: (error: Error) => void) => {
    setImmediate(done, Object.assign(new Error('EIO'), { code: 'EIO' }));
  }) as unknown as typeof fs.fdatasync;
  syncBuiltinESMExports();
}

async function startAlone(backup?: {
  directory: string;
  intervalMs: number;
}): Promise<{ server: RunningServer; endpoint: string }> {
  const [port = 0] = await freePorts(1);
  const endpoint = `127.0.0.1:${port}`;
  const cluster = parseClusterConfig({ members: [{ id: 'n1', address: endpoint }] }, 'cluster.json');
  const server = await startServer({ nodeId: 'n1', cluster, dataDirectory, backup, logLevel: 'silent' });
  return { server, endpoint };
}

describe.runIf(process.platform === 'linux')('a stopped node', () => {
  it('has no file open after it was stopped', async () => {
    const { server, endpoint } = await startAlone();
    const client = await connect({ endpoints: [endpoint], timeoutMs: waitTimeoutMs });
    await client.put('key', 'value');
    await client.close();
    expect(openFiles()).not.toEqual([]);
    await server.stop();
    expect(openFiles()).toEqual([]);
  });

  it('does not report the scheduled backup that its stop interrupted', async () => {
    const first = await startAlone();
    const client = await connect({ endpoints: [first.endpoint], timeoutMs: waitTimeoutMs });
    for (let at = 0; at < 8; at++) await client.put(`key/${at}`, Buffer.alloc(1_000_000));
    await client.close();
    await first.server.stop();
    const directory = mkdtempSync(join(tmpdir(), 'kvorum-backups-'));
    const watcher = watch(directory);
    onTestFinished(() => {
      watcher.close();
      rmSync(directory, { recursive: true });
    });
    const hasBegun = once(watcher, 'change');
    const { server } = await startAlone({ directory, intervalMs: 3_600_000 });
    await hasBegun;
    await server.stop();
    expect(readdirSync(directory)).toEqual([]);
    expect(JSON.stringify(server.status())).not.toContain('backup');
  });

  it('has no file open after a disk failure, and can be restarted', async () => {
    const { server, endpoint } = await startAlone();
    const client = await connect({ endpoints: [endpoint], timeoutMs: waitTimeoutMs });
    await client.put('key', 'value');
    failSyncs();
    const failed = client.put('key', 'other').catch((error: unknown) => error);
    expect((await server.stopped)?.message).toMatch(/failed: EIO/);
    expect(openFiles()).toEqual([]);
    await client.close();
    await failed;

    fs.fdatasync = fdatasync;
    syncBuiltinESMExports();
    const again = await startAlone();
    const next = await connect({ endpoints: [again.endpoint], timeoutMs: waitTimeoutMs });
    const read = await next.get('key');
    expect(['value', 'other']).toContain(Buffer.from(read?.value ?? '').toString());
    await next.close();
    await again.server.stop();
  });
});
