// Every transaction step and mutation keeps its released format level, on the leader and on its followers.

import { expect, test } from 'vitest';
import { counterMax, kvLimits, type TransactionOperation, type TransactionStep } from '../../src/kv/commands.js';
import {
  commandLevels,
  currentFormatSupport,
  findNewestFeature,
  stepLevels,
  type StepName,
} from '../../src/kv/format-level.js';
import { decodeCommand, encodeCommand } from '../../src/wire/commands/command-codec.js';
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

const increment = { kind: 'mutate', how: 'increment', key, operand: value } as const;
const ttlLease = { kind: 'grantLease', leaseId: 1, holdsTtlKeys: true } as const;

test.each([
  ['a min', 14, transaction(transaction({ ...increment, min: -counterMax }))],
  ['a max', 14, transaction({ ...increment, max: counterMax })],
  ['both bounds and a lease', 14, transaction({ ...increment, leaseId: 7, min: 1n, max: 2n }, increment)],
  ['a TTL of 30 days', 11, { ...ttlLease, ttlMs: kvLimits.leaseTtlMsMax }],
  ['a longer TTL', 14, { ...ttlLease, ttlMs: kvLimits.leaseTtlMsMax + 1 }],
])('an operation with %s needs format level %i', (_name, level, operation) => {
  expect(commandLevels[findNewestFeature({ operation })]).toBe(level);
  const bytes = encodeCommand(command(operation, 1));
  expect(encodeCommand(decodeCommand(bytes))).toEqual(bytes);
  const entryAt = (entryLevel: number): Uint8Array =>
    encodeEntryPayload({ clusterTimeMs: 0, wallTimeMs: 0 }, entryLevel, [bytes]);
  expect(() => checkEntryPayload(entryAt(level - 1), currentFormatSupport)).toThrow(`needs format level ${level}`);
  expect(() => checkEntryPayload(entryAt(level), currentFormatSupport)).not.toThrow();
});

test.each([
  [{ ...increment, max: counterMax + 1n }, 'more than 18 digits'],
  [{ ...increment, min: -counterMax - 1n }, 'more than 18 digits'],
  [{ ...increment, how: 'append', max: 1n } as const, 'invalid flags'],
])('an invalid bound is malformed: %#', (step, message) => {
  expect(() => decodeCommand(encodeCommand(command(transaction(step), 1)))).toThrow(message);
});

test.each(Object.keys(stepLevels) as StepName[])('a nested %s step needs its format level', (name) => {
  const [level, step] = examples[name];
  const operation = transaction(transaction(step));
  expect(commandLevels[findNewestFeature({ operation })]).toBe(level);
  const entryAt = (entryLevel: number): Uint8Array =>
    encodeEntryPayload({ clusterTimeMs: 0, wallTimeMs: 0 }, entryLevel, [encodeCommand(command(operation, 1))]);
  expect(() => checkEntryPayload(entryAt(level - 1), currentFormatSupport)).toThrow(`needs format level ${level}`);
  expect(() => checkEntryPayload(entryAt(level), currentFormatSupport)).not.toThrow();
});
