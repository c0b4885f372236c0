// Tracks which open session holds each slot, and finds the lowest free slot. A slot is a small number by
// which commands can name a session instead of by its id. The result depends only on current occupancy, not
// on allocation order, so a replica that loaded its sessions from the store assigns the same slot as one that
// applied every entry.

import { assert } from '../../base/assert.js';
import { kvLimits, type SlotClaim } from '../commands.js';

const wordBits = 32;
const allBits = -1;

export class SessionSlots<Holder> {
  private readonly holders: (Holder | undefined)[] = [];
  /** One bit for each slot that is taken. */
  private readonly takenBitmap = new Int32Array(Math.ceil(kvLimits.sessionsMax / wordBits));
  /** One bit for each full word of `takenBitmap`, so ten words index 10,000 slots. */
  private readonly fullWordBitmap = new Int32Array(Math.ceil(this.takenBitmap.length / wordBits));

  /** `slot` comes from a command and may be out of range. */
  findHolder(slot: number): Holder | undefined {
    return slot < this.holders.length ? this.holders[slot] : undefined;
  }

  /** A free slot exists while fewer than `kvLimits.sessionsMax` sessions are open. */
  get lowestFreeSlot(): number {
    const group = this.fullWordBitmap.findIndex((bits) => bits !== allBits);
    const word = group * wordBits + lowestClearBit(this.fullWordBitmap[group] as number);
    const slot = word * wordBits + lowestClearBit(this.takenBitmap[word] as number);
    assert(slot < kvLimits.sessionsMax, 'cannot open a session: all session slots are in use');
    return slot;
  }

  /** The slot is free, and below `kvLimits.sessionsMax`. */
  take(slot: number, holder: Holder): void {
    while (this.holders.length <= slot) this.holders.push(undefined);
    this.holders[slot] = holder;
    this.setTaken(slot, true);
  }

  free(slot: number): void {
    this.holders[slot] = undefined;
    this.setTaken(slot, false);
  }

  private setTaken(slot: number, isTaken: boolean): void {
    const word = Math.floor(slot / wordBits);
    setBit(this.takenBitmap, slot, isTaken);
    setBit(this.fullWordBitmap, word, this.takenBitmap[word] === allBits);
  }
}

/**
 * Whether two claims to the same slot name the same session: they must have the same epoch (the log position
 * at which the session opened) and the same start of the session id.
 */
export function isSameClaim(held: SlotClaim, claimed: SlotClaim): boolean {
  const isSameEpoch = held.epochIndex === claimed.epochIndex && held.epochPosition === claimed.epochPosition;
  const isSameId =
    held.sessionIdFirstInt32 === claimed.sessionIdFirstInt32 &&
    held.sessionIdSecondInt32 === claimed.sessionIdSecondInt32;
  return isSameEpoch && isSameId;
}

function lowestClearBit(bits: number): number {
  return wordBits - 1 - Math.clz32(~bits & (bits + 1));
}

function setBit(description: Int32Array, bit: number, isSet: boolean): void {
  const at = Math.floor(bit / wordBits);
  const mask = 1 << (bit % wordBits);
  description[at] = isSet ? (description[at] as number) | mask : (description[at] as number) & ~mask;
}
