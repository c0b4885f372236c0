// HPACK: the examples of RFC 7541, Appendix C, and each decoding error that the RFC requires.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeHeaderBlock, HpackDecoder } from '../../src/http2/hpack.js';
import { decodeHuffman, huffmanCodeLengths } from '../../src/http2/huffman.js';
import { block } from './peer.js';

function decode(input: string | Buffer, decoder = new HpackDecoder(), bytesMax = 16_384): string[] | undefined {
  const bytes = typeof input === 'string' ? Buffer.from(input.replaceAll(' ', ''), 'hex') : input;
  // The bytes around the block must not be read.
  const framed = Buffer.concat([Buffer.from([0xff]), bytes, Buffer.alloc(20)]);
  return decoder.decode(framed, 1, 1 + bytes.length, bytesMax)?.map(({ name, value }) => `${name}: ${value}`);
}

test.each([
  [
    'C.3',
    '8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d',
    '8286 84be 5808 6e6f 2d63 6163 6865',
    '8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65',
  ],
  [
    'C.4',
    '8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff',
    '8286 84be 5886 a8eb 1064 9cbf',
    '8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf',
  ],
])('the requests of %s', (_section, ...blocks) => {
  const decoder = new HpackDecoder();
  const authority = ':authority: www.example.com';
  expect(blocks.map((hex) => decode(hex, decoder))).toEqual([
    [':method: GET', ':scheme: http', ':path: /', authority],
    [':method: GET', ':scheme: http', ':path: /', authority, 'cache-control: no-cache'],
    [':method: GET', ':scheme: https', ':path: /index.html', authority, 'custom-key: custom-value'],
  ]);
});

test.each([
  ['§6.1 index 0', '80'],
  ['§2.3.3 an index beyond both tables', 'be'],
  ['§2.3.3 a name index beyond both tables', '7e 01 61'],
  ['§6.2.2 a field without indexing is not in the table', '00 0161 0162 be'],
  ['§6.2.3 a field that is never indexed is not in the table', '10 0161 0162 be'],
  ['§5.1 an integer that is too long', 'ff 80 80 80 80 00'],
  ['§5.1 an integer that is cut off', 'ff 80'],
  ['§5.2 a string that is cut off', '00 0161 05 6162'],
  ['§5.2 a missing value', '00 0161'],
  ['§5.2 padding of 8 bits', '00 0161 86 18c6 318c 63ff'],
  ['§5.2 padding with a 0 bit', '00 0161 81 1e'],
  ['§5.2 EOS', '00 0161 85 ffff fffc 1f'],
  ['§6.3 a table above the limit', '3f e2 1f'],
  ['§4.2 a size update after a field', '82 20'],
  ['§4.3 an entry that a size update evicted', '20 3fe11f be'],
])('%s is a decoding error', (name, hex) => {
  const decoder = new HpackDecoder();
  if (name.startsWith('§4.3')) decode('40 0161 0162', decoder);
  expect(() => decode(hex, decoder)).toThrow(expect.objectContaining({ code: 'COMPRESSION_ERROR' }));
});

test('§4.4 the oldest entries are evicted, and a new entry may take its name from one of them', () => {
  const decoder = new HpackDecoder();
  // The table holds 68 bytes, which are two entries of 34.
  expect(decode('3f25 40 0161 0131 40 0162 0132 be bf', decoder)).toEqual(['a: 1', 'b: 2', 'b: 2', 'a: 1']);
  expect(decode('7f00 0133 be bf', decoder)).toEqual(['a: 3', 'a: 3', 'b: 2']);
  expect(() => decode('c0', decoder)).toThrow('no entry 64');
});

test('§4.4 an entry that is larger than the table empties it', () => {
  const decoder = new HpackDecoder();
  decode('40 0161 0131', decoder);
  expect(decode(block([['b', 'x'.repeat(4_064)]], true), decoder)).toHaveLength(1);
  expect(() => decode('be', decoder)).toThrow('no entry 62');
});

test('a list above the limit is not returned, but still changes the table', () => {
  const decoder = new HpackDecoder();
  expect(decode('82 82 40 0161 0131', decoder, 84)).toBeUndefined();
  expect(decode('be 82', decoder, 76)).toEqual(['a: 1', ':method: GET']);
});

test('the Huffman code is complete, and every string is decoded', async () => {
  expect(huffmanCodeLengths.reduce((sum, length) => sum + 2 ** -length, 0)).toBe(1);
  const codes: string[] = [];
  for (let length = 1, next = 0; length <= 30; length++, next *= 2) {
    for (const [symbol, own] of huffmanCodeLengths.entries()) {
      if (own === length) codes[symbol] = (next++).toString(2).padStart(length, '0');
    }
  }
  // Rows of Appendix B.
  expect([0, 47, 127, 255, 256].map((symbol) => parseInt(codes[symbol] ?? '', 2))).toEqual([
    0x1ff8, 0x18, 0xffffffc, 0x3ffffee, 0x3fffffff,
  ]);
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 1_500, size: 'max' }), (text) => {
      const octets =
        [...text]
          .map((byte) => codes[byte])
          .join('')
          .match(/.{1,8}/g) ?? [];
      const encoded = Buffer.from(octets.map((bits) => parseInt(bits.padEnd(8, '1'), 2)));
      expect(decodeHuffman(encoded, 0, encoded.length)).toBe(Buffer.from(text).toString('latin1'));
    }),
    { numRuns: 30 },
  );
});

test.each([0, 126, 127, 128, 255, 3_072])(
  'a response block with a value of %i bytes leaves the table empty',
  (length) => {
    const decoder = new HpackDecoder();
    const value = 'v'.repeat(length);
    const encoded = encodeHeaderBlock({ ':status': '200', 'content-type': 'a/b', 'grpc-message': value });
    expect(decode(encoded, decoder)).toEqual([':status: 200', 'content-type: a/b', `grpc-message: ${value}`]);
    expect(() => decode('be', decoder)).toThrow('no entry 62');
  },
);
