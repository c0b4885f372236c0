// Tests export lines: every key and value round-trips, and errors in an edited line give the column.

import { PassThrough } from 'node:stream';
import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { LineError, parseEntryLine } from '../../src/cli/import/entry-lines.js';
import { importEntries } from '../../src/cli/backups/import.js';
import { readLines } from '../../src/cli/import/text-lines.js';
import { toJsonLine, bytesToJson } from '../../src/base/escapes.js';
import type { KvorumClient } from '../../src/client/index.js';
import { iterations } from '../iterations.js';

const bytesOf = fc.oneof(
  fc.uint8Array({ minLength: 1, maxLength: 40 }),
  fc.string({ minLength: 1, maxLength: 40, unit: 'binary' }).map((text) => new TextEncoder().encode(text)),
);

test('every key and value round-trips exactly, on one line', async () => {
  const property = fc.property(bytesOf, bytesOf, fc.integer({ min: 1 }), (key, value, modRevision) => {
    const line = toJsonLine({ ...bytesToJson('key', key), ...bytesToJson('value', value), modRevision });
    expect(line).not.toMatch(/[\n\r]/);
    const parsed = parseEntryLine(line);
    expect([[...parsed.key], [...parsed.value], parsed.modRevision]).toEqual([[...key], [...value], modRevision]);
  });
  await fc.assert(property, { numRuns: iterations(500) });
});

test.each([
  ['{"key":"a","value":"1"', 23, 'a comma, or the end'],
  ['{"key":"a" "value":"1"}', 12, 'a comma, or the end'],
  ['{"key":"a","value":"1",}', 24, 'a name in quotes'],
  ["{'key':'a'}", 2, 'a name in quotes'],
  ['{"key":"a","value":{b:1}}', 20, 'not valid JSON'],
  ['{"key":"a","value":[{"b":1}', 28, 'the rest of the value'],
  ['{"key":{},"value":"1"}', 8, 'must be text'],
  ['{"key":"a","value":"1"} x', 25, 'expected the end of the line'],
  ['["a","1"]', 1, 'expected an object'],
  ['', 1, 'expected an object'],
  ['{"key":"a","vaule":"1"}', 12, 'unknown field "vaule"'],
  ['{"key":"a","key":"b","value":"1"}', 12, 'duplicate field "key"'],
  ['{"key":"a","value":"1","valueBase64":"MQ=="}', 38, 'duplicate field "value"'],
  ['{"key":"a","value":"1","expiresAt":"2030-01-01T00:00"}', 36, 'a time with a zone'],
  ['{"key":"a","value":"1","expiresAt":60}', 36, 'a time with a zone'],
  ['{"key":"a","value":"1","leaseId":7}', 34, 'would become permanent'],
  ['{"key":"a"}', 1, 'missing "value"'],
  ['{"key":"a","value":null}', 20, 'must be text'],
  ['{"key":"","value":"1"}', 8, 'must not be empty'],
  ['{"key":"a","value":"\\ud800"}', 20, 'unpaired surrogate'],
  ['{"key":"a","valueBase64":"M?"}', 26, 'is not valid base64'],
  ['{"key":"a","value":"1","modRevision":0}', 38, 'at least 1'],
  [`{"key":"${'k'.repeat(4_097)}","value":"1"}`, 8, 'its limit is 4096'],
])('%s', (line, column, message) => {
  let fault: unknown;
  try {
    parseEntryLine(line);
  } catch (error) {
    fault = error;
  }
  expect(fault).toBeInstanceOf(LineError);
  expect(fault).toMatchObject({ column, message: expect.stringContaining(message) as string });
});

test('lines do not depend on chunk boundaries, and invalid UTF-8 is reported', async () => {
  const text = Buffer.from('\ufeffa\r\nä\n\n€uro');
  const lines = async (cut: number, given = text): Promise<string[]> => {
    const chunks = Array.from({ length: Math.ceil(given.length / cut) }, (_, at) =>
      given.subarray(at * cut, (at + 1) * cut),
    );
    const found: string[] = [];
    for await (const line of readLines(ReadableStream.from(chunks), 'file')) found.push(line);
    return found;
  };
  for (let cut = 1; cut <= text.length; cut++) expect(await lines(cut)).toEqual(['a\r', 'ä', '', '€uro']);
  await expect(lines(3, Buffer.from('a\nb\xff\n', 'latin1'))).rejects.toThrow(/file, line 2.*UTF-8/);
});

test('an oversized value is reported with its position, whatever its size', async () => {
  const read = async (valueBytes: number, character = 'v'): Promise<void> => {
    const text = Buffer.from(`${toJsonLine({ key: '\0'.repeat(4_096), value: character.repeat(valueBytes) })}\n`);
    const chunks = Array.from({ length: Math.ceil(text.length / 65_536) }, (_, at) =>
      text.subarray(at * 65_536, (at + 1) * 65_536),
    );
    for await (const line of readLines(ReadableStream.from(chunks), 'file')) parseEntryLine(line);
  };
  // The longest valid line.
  await read(1_048_576, '\0');
  await expect(read(7_300_000)).rejects.toThrow(LineError);
  await expect(read(9_000_000)).rejects.toThrow('file, line 1: the line is longer than');
});

test('an import that waits for its next line ends when it is interrupted', async () => {
  const stdin = new PassThrough();
  const spy = vi.spyOn(process, 'stdin', 'get').mockReturnValue(stdin as unknown as typeof process.stdin);
  onTestFinished(() => spy.mockRestore());
  const controller = new AbortController();
  const options = { file: '-', writeCondition: 'all', json: true, timeoutMs: 1, signal: controller.signal } as const;
  // The client is never called, because no line arrives.
  const importing = importEntries({} as KvorumClient, options);
  controller.abort();
  await expect(importing).rejects.toMatchObject({ name: 'AbortError' });
});
