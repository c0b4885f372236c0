// The slots of open sessions: who has each, and which is the lowest that is free. Must answer by who has a
// slot now, and never by the order in which they came and went: a replica that has read its sessions from a
// store gives the same slot next as one that has applied every entry.

import { assert } from '../../base/assert.js';
import { kvLimits, type SlotClaim } from '../commands.js';

const wordBits = 32;
const allBits = -1;

export class Slots<Holder> {
  private readonly holders: (Holder | undefined)[] = [];
  /** One bit for each slot that is taken. */
  private readonly taken = new Int32Array(Math.ceil(kvLimits.sessionsMax / wordBits));
  /** One bit for each word of `taken` that is full: ten words say where to look among 10,000 slots. */
  private readonly full = new Int32Array(Math.ceil(this.taken.length / wordBits));

  /** `slot`: any number that a command names. */
  holderOf(slot: number): Holder | undefined {
    return slot < this.holders.length ? this.holders[slot] : undefined;
  }

  /** There is one as long as a session may be opened. */
  get lowestFree(): number {
    const group = this.full.findIndex((bits) => bits !== allBits);
    const word = group * wordBits + lowestClearBit(this.full[group] as number);
    const slot = word * wordBits + lowestClearBit(this.taken[word] as number);
    assert(slot < kvLimits.sessionsMax, 'a session is opened although no slot is free');
    return slot;
  }

  /** The slot is free, and below `kvLimits.sessionsMax`. */
  take(slot: number, holder: Holder): void {
    while (this.holders.length <= slot) this.holders.push(undefined);
    this.holders[slot] = holder;
    this.mark(slot, true);
  }

  free(slot: number): void {
    this.holders[slot] = undefined;
    this.mark(slot, false);
  }

  private mark(slot: number, isTaken: boolean): void {
    const word = Math.floor(slot / wordBits);
    setBit(this.taken, slot, isTaken);
    setBit(this.full, word, this.taken[word] === allBits);
  }
}

/** Of two claims to one slot. */
export function isSameClaim(held: SlotClaim, said: SlotClaim): boolean {
  const isSameEpoch = held.epochIndex === said.epochIndex && held.epochPosition === said.epochPosition;
  const isSameId = held.firstIdWord === said.firstIdWord && held.secondIdWord === said.secondIdWord;
  return isSameEpoch && isSameId;
}

function lowestClearBit(bits: number): number {
  return wordBits - 1 - Math.clz32(~bits & (bits + 1));
}

function setBit(words: Int32Array, bit: number, isSet: boolean): void {
  const at = Math.floor(bit / wordBits);
  const mask = 1 << (bit % wordBits);
  words[at] = isSet ? (words[at] as number) | mask : (words[at] as number) & ~mask;
}
