// The log output of a real node: an unread log does not block the node, the log explains why the node exited,
// and unauthenticated connections cannot flood it.

import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { closeSync, constants, openSync, readdirSync, readFileSync, readSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import WebSocket from 'ws';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import {
  commandPath,
  connectTo,
  cleanUpAll,
  onCleanup,
  startCommand,
  temporaryDirectory,
  untilPrints,
} from '../../e2e/processes.js';

afterEach(cleanUpAll);

interface OneNode {
  readonly flags: readonly string[];
  readonly data: string;
  readonly endpoint: string;
}

async function oneNode(directory: string, logLevel = 'debug'): Promise<OneNode> {
  const [port] = await freePorts(1);
  const endpoint = `127.0.0.1:${port}`;
  const file = join(directory, 'cluster.json');
  writeFileSync(file, JSON.stringify({ members: [{ id: 'n1', address: endpoint }] }));
  const data = join(directory, 'n1');
  const flags = ['start', '--cluster', file, '--node', 'n1', '--data-dir', data, '--log-level', logLevel];
  return { flags, data, endpoint };
}

/** A full pipe. `read` drains it. */
interface FullPipe {
  readonly writeEnd: number;
  read(): string;
}

function fullPipe(directory: string): FullPipe {
  const path = join(directory, 'pipe');
  execFileSync('mkfifo', [path]);
  const readEnd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const filler = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK);
  onCleanup(() => closeSync(readEnd));
  const page = Buffer.alloc(4_096, '.');
  const isFull = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === 'EAGAIN';
  for (let fills = true; fills;) {
    try {
      writeSync(filler, page);
    } catch (error) {
      if (!isFull(error)) throw error;
      fills = false;
    }
  }
  closeSync(filler);
  const read = (): string => {
    const buffer = Buffer.alloc(1_048_576);
    try {
      return buffer.toString('utf8', 0, readSync(readEnd, buffer)).replace(/^\.+/, '');
    } catch (error) {
      if (isFull(error)) return '';
      throw error;
    }
  };
  // The write end is blocking, as it is for a process started by a shell.
  return { writeEnd: openSync(path, constants.O_WRONLY), read };
}

/** Starts a node with the given `stderr`. For `'pipe'`, Node creates a socket instead of a pipe. */
function startUnread(node: OneNode, stderr: number | 'pipe'): ChildProcess {
  const child = spawn(process.execPath, [commandPath, ...node.flags], {
    stdio: ['ignore', 'ignore', stderr],
  });
  onCleanup(() => child.kill('SIGKILL'));
  return child;
}

const hasEnded = ({ exitCode, signalCode }: ChildProcess): boolean => exitCode !== null || signalCode !== null;

test.skipIf(process.platform === 'win32')('a node serves and exits while its log is a full, unread pipe', async () => {
  const directory = temporaryDirectory();
  const node = await oneNode(directory);
  const pipe = fullPipe(directory);
  const child = startUnread(node, pipe.writeEnd);
  closeSync(pipe.writeEnd);
  const client = await connectTo([node.endpoint]);
  for (let i = 0; i < 100; i++) await client.put(`k/${i}`, 'v');
  expect(await client.count({ prefix: 'k/' })).toBe(100);
  // Drain the pipe. No line was lost, because the buffer had capacity.
  let text = '';
  await until(
    () => (text += pipe.read()).includes('this node is the leader'),
    'the lines that waited',
    () => text,
  );
  child.kill('SIGTERM');
  await until(() => hasEnded(child), 'the end of the node');
  text += pipe.read();
  expect(text.indexOf('"event":"nodeStarted"')).toBeLessThan(text.indexOf('"event":"leaderChanged"'));
});

test.skipIf(process.platform === 'win32')('a node exits even if its last log lines cannot be written', async () => {
  const directory = temporaryDirectory();
  const node = await oneNode(directory);
  const pipe = fullPipe(directory);
  const child = startUnread(node, pipe.writeEnd);
  closeSync(pipe.writeEnd);
  const client = await connectTo([node.endpoint]);
  await client.put('k', 'v');
  child.kill('SIGTERM');
  await until(() => hasEnded(child), 'the end of the node');
  expect(child.exitCode).toBe(0);
  expect(pipe.read()).toBe('');
});

test('a late reader of the log still sees why the node exited', async () => {
  const directory = temporaryDirectory();
  const node = await oneNode(directory);
  const first = startCommand(node.flags);
  await untilPrints(first, /this node is the leader/);
  const client = await connectTo([node.endpoint]);
  for (let i = 0; i < 10; i++) await client.put(`k/${i}`, 'v'.repeat(10_000));
  first.child.kill('SIGTERM');
  expect((await first.result).code).toBe(0);
  const log = join(node.data, 'wal');
  const [segment] = readdirSync(log).filter((name) => name.endsWith('.wal'));
  const path = join(log, segment ?? '');
  const bytes = readFileSync(path);
  bytes[50_000] = (bytes[50_000] ?? 0) ^ 1;
  writeFileSync(path, bytes);
  const pipe = fullPipe(directory);
  const child = startUnread(node, pipe.writeEnd);
  closeSync(pipe.writeEnd);
  let text = '';
  await until(() => {
    text += pipe.read();
    return hasEnded(child);
  }, 'the end of a node with a damaged log');
  text += pipe.read();
  expect(child.exitCode).toBe(1);
  expect(text).toContain('"event":"nodeFailed"');
  expect(text).toContain('kvorum n1 stopped:');
});

test('unauthenticated connections do not flood the log', async () => {
  const node = await oneNode(temporaryDirectory(), 'info');
  const command = startCommand(node.flags);
  await untilPrints(command, /this node is the leader/);
  const before = command.stderr().length;
  const startedAt = performance.now();
  const junk = [Buffer.from('garbage'), Buffer.alloc(100, 0x91), Buffer.alloc(3_000), Buffer.from([0x93, 1, 2, 3])];
  const rounds = 40;
  for (let round = 0; round < rounds; round++) {
    const links = Array.from({ length: 25 }, (_, i) => sendGarbage(node.endpoint, round % 2 === 0, junk[i % 4]));
    await Promise.all(links);
  }
  const client = await connectTo([node.endpoint]);
  await client.put('k', 'v');
  const lines = command.stderr().slice(before);
  const minutes = Math.ceil((performance.now() - startedAt) / 60_000);
  expect(lines).toContain('"event":"peerLinkClosed"');
  expect(lines.length).toBeLessThan(minutes * 20_000);
  command.child.kill('SIGTERM');
  await command.result;
  // The number of occurrences is logged at shutdown.
  const closed = command
    .stderr()
    .slice(before)
    .split('\n')
    .filter((line) => line.includes('"peerLinkClosed"'));
  const reported = closed.map((line) => (JSON.parse(line) as { omitted?: number }).omitted ?? 1);
  expect(reported.reduce((sum, count) => sum + count, 0)).toBe((rounds / 2) * 25);
});

/** Sends data that is valid from neither a member nor a client, and waits for the connection to close. */
function sendGarbage(endpoint: string, asPeer: boolean, junk: Buffer | undefined): Promise<void> {
  return new Promise((resolve) => {
    const socket = new WebSocket(`ws://${endpoint}/${asPeer ? 'raft' : 'client'}`);
    socket.on('open', () => socket.send(junk ?? ''));
    socket.on('error', () => undefined);
    socket.on('close', () => resolve());
  });
}
