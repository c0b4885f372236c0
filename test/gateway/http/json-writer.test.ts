// The piecewise JSON writer produces the same text as `JSON.stringify`, without large strings.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { EventEncoder } from '../../../src/gateway/http/event-stream.js';
import { toJsonText, writeJson, writeJsonBytes } from '../../../src/gateway/http/json-writer.js';
import { recordsReply, recordToJson } from '../../../src/gateway/http/reply.js';

const metadata = { createRevision: 1, modRevision: 2, version: 3, leaseId: 0 };

function encode(value: unknown): Buffer {
  return writeJsonBytes((output) => output.json(value));
}

test('any document is encoded as JSON.stringify encodes it', async () => {
  const longText = fc
    .tuple(fc.string({ unit: 'binary', minLength: 1 }), fc.constantFrom(1, 20_000, 60_000), fc.boolean())
    .map(([unit, bytes, isText]) => {
      const repeated = Buffer.from(unit.repeat(Math.ceil(bytes / Buffer.byteLength(unit))));
      return toJsonText(repeated, isText ? 'utf8' : 'base64');
    });
  const leaf = fc.oneof(fc.jsonValue({ maxDepth: 1 }), fc.constant(undefined), longText);
  const record = fc.dictionary(fc.string(), leaf, { maxKeys: 3 });
  const item = fc.oneof({ arbitrary: fc.integer(), weight: 20 }, { arbitrary: fc.oneof(leaf, record), weight: 3 });
  const document = fc.record({ first: leaf, items: fc.array(item, { maxLength: 100, size: 'max' }), last: record });
  await fc.assert(
    fc.property(document, (value) => encode(value).toString() === JSON.stringify(value)),
    { numRuns: 30 },
  );
});

test.each([0, 1, 2, 3])('a character at the end of a piece stays whole, after %i bytes', (offset) => {
  const text = 'a'.repeat(offset) + '😀'.repeat(20_000);
  expect(encode(toJsonText(Buffer.from(text), 'utf8')).toString() === `"${text}"`).toBe(true);
});

test('a document may exceed the reused buffer, and later documents do not change it', () => {
  const texts = ['a'.repeat(50_000), '\0'.repeat(400_000), 'b'.repeat(50_000)];
  const encoded = texts.map((text) => encode([toJsonText(Buffer.from(text), 'utf8')]));
  expect(encoded.map((bytes, at) => bytes.toString() === JSON.stringify([texts[at]]))).toEqual([true, true, true]);
});

test('no piece of a page is a large string', () => {
  const records = [524_288, ...new Array<number>(500).fill(2_000)].map((bytes, at) =>
    recordToJson({ key: `key/${at}`, value: Buffer.alloc(bytes, 'v'), ...metadata }),
  );
  const lengths: number[] = [];
  const measure = (json: string): string => {
    lengths.push(json.length);
    return json;
  };
  writeJson((output) => output.json({ records }), measure);
  expect(Math.max(...lengths)).toBeLessThan(100_000);
});

test('a reply carries large text and binary values', () => {
  const [text, binary] = ['"é"\n'.repeat(20_000), Buffer.alloc(50_000, 0xff)];
  const entries = [Buffer.from(text), binary].map((value) => recordToJson({ key: 'k', value, ...metadata }));
  const expected = [
    { key: 'k', value: text, ...metadata },
    { key: 'k', valueBase64: binary.toString('base64'), ...metadata },
  ];
  const { body } = recordsReply({ entries }, 2);
  expect(Buffer.from(`${JSON.stringify({ entries: expected })}\n`).equals(body as Uint8Array)).toBe(true);
});

test('an event escapes the line breaks of Unicode in a large value', () => {
  const encoder = new EventEncoder({ nowMs: () => 0, wallMs: () => 0 }, false);
  const value = Buffer.from('a\u0085\u2028\u2029'.repeat(10_000));
  const change = { key: 'k', value, createRevision: 1, version: 1, leaseId: 0, previous: undefined };
  encoder.add([{ kind: 'changes', revision: 1, more: false, changes: [change] } as never]);
  const event = Buffer.concat(encoder.take()).toString();
  expect(event.includes(`"value":"${'a\\u0085\\u2028\\u2029'.repeat(10_000)}"`)).toBe(true);
});
