// Reads the exact lease IDs in a range response of a real etcd. They have 63 bits, which the number in a decoded
// `KeyValue` cannot hold. kvorum's own IDs fit, so the gateway keeps the faster type.

import { BinaryReader } from '@bufbuild/protobuf/wire';

const kvsFieldNumber = 2;
const leaseFieldNumber = 6;

/** The lease of each key of an encoded `RangeResponse`, or 0. */
export function readExactLeaseIds(response: Uint8Array): bigint[] {
  return readFields(response, kvsFieldNumber, (reader) => reader.bytes()).map(
    (kv) => readFields(kv, leaseFieldNumber, (reader) => BigInt(reader.int64())).at(-1) ?? 0n,
  );
}

function readFields<T>(message: Uint8Array, wanted: number, read: (reader: BinaryReader) => T): T[] {
  const reader = new BinaryReader(message);
  const values: T[] = [];
  while (reader.pos < reader.len) {
    const [number, wireType] = reader.tag();
    if (number === wanted) values.push(read(reader));
    else reader.skip(wireType, number);
  }
  return values;
}
