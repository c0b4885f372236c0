// Runs the membership commands of docs/operations/membership.md in order, against the three-node cluster that the page
// assumes.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { freePorts } from '../ports.js';
import { untilVoters } from './changing-cluster.js';
import { blocksOf, root } from './doc-examples.js';
import {
  connectTo,
  cleanUpAll,
  runCommand,
  startCommand,
  temporaryDirectory,
  untilPrints,
  type RunningCommand,
} from './processes.js';
import { retryWhileUnresponsive } from './unresponsive.js';

const page = readFileSync(join(root, 'docs/operations/membership.md'), 'utf8');

afterAll(cleanUpAll);

test('the commands of docs/operations/membership.md replace, grow, shrink, move and restart', async () => {
  const directory = temporaryDirectory();
  const names = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6', 'n2b'];
  const ports = await freePorts(names.length);
  const addressOf = new Map(names.map((name, index) => [name, `127.0.0.1:${ports[index]}`]));
  const endpoints = [...addressOf.values()];
  const file = join(directory, 'cluster.json');
  const members = ['n1', 'n2', 'n3'].map((id) => ({ id, address: addressOf.get(id) }));
  writeFileSync(file, JSON.stringify({ members }));

  const nodes = new Map<string, RunningCommand>();
  const end = async (name: string, signal?: NodeJS.Signals): Promise<string | undefined> => {
    if (signal !== undefined) nodes.get(name)?.child.kill(signal);
    return (await nodes.get(name)?.result)?.stderr;
  };
  for (const { id } of members) {
    nodes.set(id, startCommand(['start', '--cluster', file, '--node', id, '--data-dir', join(directory, id)]));
  }
  const client = await connectTo(endpoints);
  await client.put('before', 'all');
  /** The precondition that the page describes for each command, and the result that it promises. */
  const around: Record<string, { before?: () => Promise<unknown>; after?: () => Promise<unknown> }> = {
    'start n4': {
      before: () => end('n3', 'SIGKILL'),
      after: () => untilVoters(client, ['n1', 'n2', 'n4']),
    },
    'start n6': { after: () => untilVoters(client, ['n1', 'n2', 'n4', 'n5', 'n6']) },
    'remove n5': { after: async () => expect(await end('n5')).toContain('was removed') },
    'remove n6': { after: async () => expect(await end('n6')).toContain('was removed') },
    'move n2': { before: () => end('n2', 'SIGTERM') },
    'start n2': { after: () => untilVoters(client, ['n1', 'n2', 'n4']) },
    'start n4 again': {
      before: () => end('n4', 'SIGTERM'),
      after: () => untilVoters(client, ['n1', 'n2', 'n4']),
    },
  };

  let token = '';
  const environment = { KVORUM_ENDPOINTS: endpoints.join() };
  for (const line of blocksOf(page, 'sh').flatMap((block) => block.trim().split('\n'))) {
    const args = line
      .replace('KVORUM_JOIN_TOKEN=TOKEN ', '')
      .replace('/var/lib/kvorum', directory)
      .replace(/(\w+)\.example:7401/g, (_, name: string) => addressOf.get(name) ?? '')
      .split(' ');
    expect(args[0]).toBe('kvorum');
    const [name = ''] = /(?<=\/|remove |move )n\d/.exec(line) ?? [];
    const isStart = args.at(-1) === '&';
    const what = isStart ? 'start' : (args[2] ?? '');
    const step = around[`${what} ${name}${nodes.has(name) && name === 'n4' ? ' again' : ''}`];
    await step?.before?.();
    if (isStart) {
      const node = startCommand(args.slice(1, -1), {
        environment: line.startsWith('KVORUM_JOIN_TOKEN=') ? { KVORUM_JOIN_TOKEN: token } : {},
      });
      nodes.set(name, node);
      await untilPrints(node, /listens on/);
    } else {
      const { code, stdout, stderr } = await retryWhileUnresponsive(() => runCommand(args.slice(1), { environment }));
      expect(code, `${line}\n${stderr}`).toBe(0);
      if (what === 'token') token = stdout.trim();
    }
    await step?.after?.();
  }
  expect([...nodes.keys()]).toEqual(['n1', 'n2', 'n3', 'n4', 'n5', 'n6']);
  expect((await client.get('before'))?.text()).toBe('all');
});
