// npm run bench:run -- blocking: measures how long the largest transaction blocks a node's event loop. Runs its
// phases one by one over a real store, as a node does. With other processes running, blocking could not be
// distinguished from waiting for a CPU.

import { promisify } from 'node:util';
import { createClientCommand, kvLimits, type TransactionOperation } from '../src/kv/commands.js';
import { commandLevels, formatLevels } from '../src/kv/format-level.js';
import { findDuplicateWrite } from '../src/kv/operations/transactions/duplicate-writes.js';
import { StateMachine } from '../src/kv/state-machine.js';
import { tableKinds } from '../src/kv/tables/index.js';
import { defaultNodeConfig } from '../src/server/config/node-config.js';
import { openLevelStore } from '../src/storage/leveldb/store.js';
import { decodeClientCommand, encodeCommand } from '../src/wire/commands/command-codec.js';
import { checkEntryPayload } from '../src/wire/commands/entry-check.js';
import { decodeEntryPayload, encodeEntryPayload } from '../src/wire/commands/entry-codec.js';
import { cleanUpAll, temporaryDirectory } from '../test/e2e/processes.js';
import { median } from './ratios.js';

const rounds = 30;
const level = formatLevels.max;
const software = { formatLevelMax: level, commandLevels };
const times = { clusterTimeMs: 0, wallTimeMs: 0 };
const tookMs = new Map<string, number[]>();

function timed<T>(part: string, work: () => T): T {
  const startedMs = performance.now();
  const result = work();
  const ms = performance.now() - startedMs;
  tookMs.set(part, [...(tookMs.get(part) ?? []), ms]);
  return result;
}

/** A transaction that puts new keys, each of which needs a store lookup. */
function commandOf(sequence: number): Uint8Array {
  const success = Array.from({ length: kvLimits.commandKeysMax }, (_, at) => {
    return { kind: 'put', key: `bench/${sequence}/${at}`, value: Buffer.alloc(100) } as const;
  });
  const session = { sessionId: 's'.repeat(16), createdClusterTimeMs: 0, sequence, acknowledgedThrough: 0 };
  const operation = { kind: 'transaction', compare: [], success, failure: [] } as const;
  return encodeCommand(createClientCommand(session, operation, undefined, undefined));
}

const store = await openLevelStore(temporaryDirectory());
const machine = new StateMachine(store, software, tableKinds, defaultNodeConfig.store.cacheBytesMax);
await promisify(machine.load.bind(machine))();
machine.applyEntry({ index: 1, term: 1, times: undefined, commands: [], formatLevel: level });
for (let round = 1; round <= rounds; round++) {
  const bytes = commandOf(round);
  timed('the leader takes it', () => findDuplicateWrite(decodeClientCommand(bytes).operation as TransactionOperation));
  const payload = encodeEntryPayload(times, level, [bytes]);
  timed('a follower checks it', () => checkEntryPayload(payload, software));
  const { commands } = timed('a follower reads it', () => decodeEntryPayload(payload, software));
  const entry = { index: round + 1, term: 1, times, commands };
  let step = timed('the first turn of applying', () => machine.applyEntry(entry));
  while (step.kind !== 'done') step = timed('each further turn', () => machine.applyEntry(entry));
  await promisify(store.writeBatch.bind(store, machine.freeze() ?? []))();
  machine.onFlushCompleted();
}
console.log(`${machine.revision} transactions of ${kvLimits.commandKeysMax} puts`);
for (const [part, all] of tookMs) {
  console.log(`${part}: ${median(all).toFixed(1)} ms, at most ${Math.max(...all).toFixed(1)}`);
}
await promisify(store.close.bind(store))();
await cleanUpAll();
