// Index keys sort like their parts, and keep their stored form.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeParts } from '../../../src/client/collections/indexes/tuple.js';
import { iterations } from '../../iterations.js';

const units = ['\0', ' ', '!', '"', '%', '&', '/', '2', 'a', 'é', '\ud7ff', '\ud800', '\udc00', '\uffff', '😀'];
const text = fc.string({ unit: fc.constantFrom(...units), maxLength: 2 });
const kinds = [
  text,
  fc.double({ noNaN: true }),
  fc.integer({ min: -2, max: 2 }),
  fc.boolean(),
  fc.date({ noInvalidDate: true }),
];

const ranksOf = (part: unknown): number[] =>
  typeof part === 'string' ? [...[...part].map((character) => character.codePointAt(0) ?? 0), -1] : [Number(part)];

test('the bytes of two keys compare as their parts do', async () => {
  const pairs = fc.array(fc.oneof(...kinds.map((kind) => fc.tuple<unknown[]>(kind, kind))), {
    minLength: 1,
    maxLength: 3,
  });
  const property = fc.property(pairs, (parts) => {
    const keys = [0, 1].map((side) => parts.map((pair) => pair[side]));
    const [left, right] = keys.map((key) => key.flatMap(ranksOf));
    const at = left.findIndex((rank, index) => rank !== right[index]);
    const [leftBytes, rightBytes] = keys.map((key) => Buffer.from(encodeParts(key, 'key')));
    expect(leftBytes.compare(rightBytes)).toBe(at < 0 ? 0 : left[at] < right[at] ? -1 : 1);
    expect(leftBytes.includes('!!')).toBe(false);
  });
  await fc.assert(property, { numRuns: iterations(20_000) });
});

test('the stored form is the documented one', () => {
  expect(encodeParts(['Ada L!\n', '', 1, -1, -0, true, new Date(1), '\ud800'], 'key')).toBe(
    'sAda%20L%21%0a!s!nbff0000000000000!n400fffffffffffff!n8000000000000000!b1!dbff0000000000000!s\ud7ffd800!',
  );
});

test.each([null, undefined, NaN, 1n, {}, new Date(NaN)])('%s is not a part', (part) => {
  expect(() => encodeParts(['a', part], 'the key')).toThrow('part 2 of the key must be');
});
