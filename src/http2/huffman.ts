// Decodes the Huffman-coded strings of HPACK (RFC 7541 §5.2) with a state machine that reads four bits at a time.

import { ConnectionError } from './protocol.js';

/**
 * The length in bits of the code of each byte, and last that of EOS (Appendix B). The code is canonical: codes are
 * assigned in the order of their lengths and then of their symbols. The lengths therefore define it.
 */
export const huffmanCodeLengths: readonly number[] = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28,
  28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
  13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6,
  5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23,
  22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22,
  23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26,
  20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27,
  27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27,
  27, 27, 27, 26, 30,
];

const endOfString = 256;
const paddingBitsMax = 7;

// A transition has the next state in its low byte, the completed symbol in its second byte, and these flags.
const emitsFlag = 1 << 16;
const failsFlag = 1 << 17;

/** The code tree. Node `n` has its children at `2n` and `2n + 1`. A leaf is the bitwise complement of its symbol. */
function buildTree(): Int16Array {
  const children = new Int16Array(2 * 256);
  const symbols = huffmanCodeLengths.map((length, symbol) => ({ length, symbol })).sort((a, b) => a.length - b.length);
  let nodeCount = 1;
  let code = -1;
  let previousLength = 0;
  for (const { length, symbol } of symbols) {
    code = (code + 1) << (length - previousLength);
    previousLength = length;
    let node = 0;
    for (let shift = length - 1; shift > 0; shift--) node = children[2 * node + ((code >> shift) & 1)] ||= nodeCount++;
    children[2 * node + (code & 1)] = ~symbol;
  }
  return children;
}

/** No code is shorter than five bits, so four bits complete at most one symbol. */
function buildTransitions(children: Int16Array): Uint32Array {
  return new Uint32Array(256 * 16).map((_zero, index) => {
    let node = index >> 4;
    let result = 0;
    for (let shift = 3; shift >= 0; shift--) {
      node = children[2 * node + ((index >> shift) & 1)] as number;
      if (node >= 0) continue;
      result = ~node === endOfString ? failsFlag : emitsFlag | (~node << 8);
      node = 0;
    }
    return result | node;
  });
}

/** A string may end only after a symbol and up to seven 1 bits. */
function findFinalStates(children: Int16Array): Uint8Array {
  const isFinal = new Uint8Array(256);
  for (let bits = 0, node = 0; bits <= paddingBitsMax; bits++, node = children[2 * node + 1] as number) {
    isFinal[node] = 1;
  }
  return isFinal;
}

const tree = buildTree();
const transitions = buildTransitions(tree);
const isFinalState = findFinalStates(tree);
const scratch = Buffer.alloc(1_024);

/** Returns one character for each decoded byte. Throws a `ConnectionError` for EOS or wrong padding. */
export function decodeHuffman(input: Buffer, start: number, end: number): string {
  const lengthMax = Math.ceil(((end - start) * 8) / 5);
  const output = lengthMax <= scratch.length ? scratch : Buffer.allocUnsafe(lengthMax);
  let length = 0;
  let state = 0;
  let seenFlags = 0;
  for (let at = start; at < end; at++) {
    const byte = input[at] as number;
    const high = transitions[(state << 4) | (byte >> 4)] as number;
    if ((high & emitsFlag) !== 0) output[length++] = high >> 8;
    const low = transitions[((high & 0xff) << 4) | (byte & 0xf)] as number;
    if ((low & emitsFlag) !== 0) output[length++] = low >> 8;
    state = low & 0xff;
    seenFlags |= high | low;
  }
  if ((seenFlags & failsFlag) !== 0 || isFinalState[state] !== 1) {
    throw new ConnectionError('COMPRESSION_ERROR', 'a Huffman-coded string contains EOS or has invalid padding');
  }
  return output.toString('latin1', 0, length);
}
