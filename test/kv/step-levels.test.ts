// Every transaction step and mutation keeps its released format level, on the leader and on its followers.

import { expect, test } from 'vitest';
import type { TransactionOperation, TransactionStep } from '../../src/kv/commands.js';
import {
  commandLevels,
  currentFormatSupport,
  findNewestFeature,
  stepLevels,
  type StepName,
} from '../../src/kv/format-level.js';
import { encodeCommand } from '../../src/wire/commands/command-codec.js';
import { checkEntryPayload } from '../../src/wire/commands/entry-check.js';
import { encodeEntryPayload } from '../../src/wire/commands/entry-codec.js';
import { bytes, command } from './helpers.js';

const [key, value] = ['a', bytes('1')];
const span = { start: 'a', end: 'b' };

function transaction(...failure: TransactionStep[]): TransactionOperation {
  return { kind: 'transaction', compare: [], success: [], failure };
}

const examples: Record<StepName, [level: number, step: TransactionStep]> = {
  put: [2, { kind: 'put', key, value }],
  delete: [2, { kind: 'delete', key }],
  deleteRange: [2, { kind: 'deleteRange', ...span }],
  get: [2, { kind: 'get', key }],
  range: [2, { kind: 'range', ...span, limit: 1, reverse: false, keysOnly: false }],
  putStamped: [2, { kind: 'putStamped', prefix: key, value }],
  transaction: [2, transaction()],
  increment: [2, { kind: 'mutate', how: 'increment', key, operand: value }],
  min: [2, { kind: 'mutate', how: 'min', key, operand: value }],
  max: [2, { kind: 'mutate', how: 'max', key, operand: value }],
  append: [2, { kind: 'mutate', how: 'append', key, operand: value }],
  readable: [9, { kind: 'readable', revision: 1 }],
};

test.each(Object.keys(stepLevels) as StepName[])('a nested %s step needs its format level', (name) => {
  const [level, step] = examples[name];
  const operation = transaction(transaction(step));
  expect(commandLevels[findNewestFeature({ operation })]).toBe(level);
  const entryAt = (entryLevel: number): Uint8Array =>
    encodeEntryPayload({ clusterTimeMs: 0, wallTimeMs: 0 }, entryLevel, [encodeCommand(command(operation, 1))]);
  expect(() => checkEntryPayload(entryAt(level - 1), currentFormatSupport)).toThrow(`needs format level ${level}`);
  expect(() => checkEntryPayload(entryAt(level), currentFormatSupport)).not.toThrow();
});
