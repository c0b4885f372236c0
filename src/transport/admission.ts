// Admission control: separate connection limits for unauthenticated connections, clients and members, so that
// no kind can starve another. A slot is one place within the limit for clients or for members. A connection
// is unauthenticated until its hello is accepted. When the pool of unauthenticated connections is full, the
// longest-idle connection of the address with the most connections is evicted. This class only decides; the
// listener closes the sockets.

import type { RemoteOrigin, ConnectionSlotUsage } from '../base/env.js';
import type { TransportLimits } from './limits.js';

export type SlotKind = 'client' | 'member';

/** Member links beyond `membersMax` stay in the unauthenticated pool. */
export type AdmissionLimits = Pick<
  TransportLimits,
  'unauthenticatedMax' | 'clientsMax' | 'addressClientsMax' | 'hasMemoryForClient' | 'membersMax'
>;

/** Why a client gets no slot: the node's limit or the per-address limit is reached, or memory is short. */
export type NoSlotReason = 'full' | 'address' | 'memory';

/** What reports of usage may read of the admitted clients. */
export type ClientSlots = Pick<Admission<unknown>, 'limits' | 'count' | 'clients' | 'busiestAddress'>;

/** The addresses that `toOrigin` gives to loopback connections. */
const localAddressPattern = /^(127\.|0:0:0:0::)/;

interface Slot {
  readonly origin: RemoteOrigin;
  kind: 'unauthenticated' | SlotKind;
  /** Set for a client that may be evicted. */
  usage?: (() => ConnectionSlotUsage) | undefined;
}

export class Admission<Connection> {
  readonly limits: AdmissionLimits;
  private readonly slots = new Map<Connection, Slot>();
  /** The unauthenticated connections, longest idle first. */
  private readonly unauthenticatedSlots = new Map<Connection, Slot>();
  private readonly unauthenticatedCountByAddress = new Map<string, number>();
  private readonly clientCountByAddress = new Map<string, number>();
  private readonly memberCountByAddress = new Map<string, number>();
  private readonly countsByKind: Record<SlotKind, number> = { client: 0, member: 0 };

  constructor(limits: AdmissionLimits) {
    this.limits = limits;
  }

  get unauthenticatedCount(): number {
    return this.unauthenticatedSlots.size;
  }

  count(kind: SlotKind): number {
    return this.countsByKind[kind];
  }

  /** The admitted clients. `principalName` is missing until a client has identified itself. */
  *clients(): Iterable<{ readonly address: string; readonly principalName: string | undefined }> {
    for (const { kind, origin, usage } of this.slots.values())
      if (kind === 'client') yield { address: origin.address, principalName: usage?.().principalName };
  }

  /** The address with the most clients, among those to which the limit of an address applies. */
  busiestAddress(): { readonly address: string; readonly count: number } | undefined {
    let busiest: ReturnType<Admission<Connection>['busiestAddress']>;
    for (const [address, count] of this.clientCountByAddress) {
      if (count > (busiest?.count ?? 0) && !localAddressPattern.test(address)) busiest = { address, count };
    }
    return busiest;
  }

  /** Whether a member is connected from this address. */
  hasMemberAt({ address }: RemoteOrigin): boolean {
    return this.memberCountByAddress.has(address);
  }

  /** Adds a new connection as unauthenticated. Returns the connection evicted for it, if any. */
  accept(connection: Connection, origin: RemoteOrigin): Connection | undefined {
    const slot: Slot = { origin, kind: 'unauthenticated' };
    this.slots.set(connection, slot);
    return this.addUnauthenticated(connection, slot);
  }

  /** Records activity on an unauthenticated connection, which moves it to the end of the eviction order. */
  markActive(connection: Connection): void {
    const slot = this.unauthenticatedSlots.get(connection);
    if (slot === undefined) return;
    this.unauthenticatedSlots.delete(connection);
    this.unauthenticatedSlots.set(connection, slot);
  }

  /**
   * Gives an identified connection a slot. If none is free, returns the reason, and the connection stays
   * unauthenticated.
   */
  admit(connection: Connection, kind: SlotKind, usage?: () => ConnectionSlotUsage): NoSlotReason | undefined {
    const slot = this.unauthenticatedSlots.get(connection);
    if (slot === undefined) return undefined;
    const { address, isLocal } = slot.origin;
    if (kind === 'client') {
      const { clientsMax, addressClientsMax } = this.limits;
      if (this.countsByKind.client >= clientsMax) return 'full';
      const ofAddress = this.clientCountByAddress.get(address) ?? 0;
      if (!isLocal && ofAddress >= addressClientsMax) return 'address';
      if (this.limits.hasMemoryForClient?.(this.countsByKind.client) === false) return 'memory';
    } else if (this.countsByKind.member >= this.limits.membersMax) return undefined;
    this.removeUnauthenticated(connection, slot);
    slot.kind = kind;
    slot.usage = usage;
    this.countsByKind[kind]++;
    adjustCount(kind === 'client' ? this.clientCountByAddress : this.memberCountByAddress, address, 1);
    return undefined;
  }

  /**
   * Evicts the client that has the weakest claim to its slot, oldest first, and returns it. It must free a slot
   * that `origin` may take, so at the limit of an address it is one of that address.
   */
  evictClient({ address, isLocal }: RemoteOrigin): Connection | undefined {
    const isAtAddressLimit = !isLocal && (this.clientCountByAddress.get(address) ?? 0) >= this.limits.addressClientsMax;
    let weakest: { readonly connection: Connection; readonly rank: number } | undefined;
    for (const [connection, { kind, origin, usage }] of this.slots) {
      if (kind !== 'client' || usage === undefined || (isAtAddressLimit && origin.address !== address)) continue;
      const rank = evictionRank(usage());
      if (rank > (weakest?.rank ?? 0)) weakest = { connection, rank };
      if (rank === evictionRankMax) break;
    }
    if (weakest !== undefined) this.remove(weakest.connection);
    return weakest?.connection;
  }

  /**
   * Frees the slot of a closing connection, which counts as unauthenticated until the close completes. Like
   * `accept`, returns the evicted connection.
   */
  release(connection: Connection): Connection | undefined {
    const slot = this.slots.get(connection);
    if (slot === undefined || slot.kind === 'unauthenticated') return undefined;
    this.freeSlot(connection, slot);
    slot.kind = 'unauthenticated';
    return this.addUnauthenticated(connection, slot);
  }

  /** Removes a closed connection. */
  remove(connection: Connection): void {
    const slot = this.slots.get(connection);
    if (slot === undefined) return;
    this.slots.delete(connection);
    this.freeSlot(connection, slot);
  }

  /** Evicts the next unauthenticated connection and returns it. */
  evictUnauthenticated(): Connection | undefined {
    const most = Math.max(0, ...this.unauthenticatedCountByAddress.values());
    for (const [connection, { origin }] of this.unauthenticatedSlots) {
      if (this.unauthenticatedCountByAddress.get(origin.address) !== most) continue;
      this.remove(connection);
      return connection;
    }
    return undefined;
  }

  private addUnauthenticated(connection: Connection, slot: Slot): Connection | undefined {
    this.unauthenticatedSlots.set(connection, slot);
    adjustCount(this.unauthenticatedCountByAddress, slot.origin.address, 1);
    return this.unauthenticatedSlots.size > this.limits.unauthenticatedMax ? this.evictUnauthenticated() : undefined;
  }

  private removeUnauthenticated(connection: Connection, { origin }: Slot): void {
    if (this.unauthenticatedSlots.delete(connection))
      adjustCount(this.unauthenticatedCountByAddress, origin.address, -1);
  }

  private freeSlot(connection: Connection, slot: Slot): void {
    if (slot.kind === 'unauthenticated') {
      this.removeUnauthenticated(connection, slot);
      return;
    }
    this.countsByKind[slot.kind]--;
    adjustCount(
      slot.kind === 'client' ? this.clientCountByAddress : this.memberCountByAddress,
      slot.origin.address,
      -1,
    );
  }
}

const evictionRankMax = 3;

/**
 * Higher ranks are evicted first, and rank 0 never. A busy connection without a user may be logging in, so it goes
 * after those that only hold their slot.
 */
function evictionRank({ client, activity }: ConnectionSlotUsage): number {
  if (client === 'none') return activity === 'busy' ? 1 : evictionRankMax;
  if (activity !== 'idle') return 0;
  return client === 'anonymous' ? evictionRankMax : 2;
}

function adjustCount(counts: Map<string, number>, name: string, change: number): void {
  const count = (counts.get(name) ?? 0) + change;
  if (count === 0) counts.delete(name);
  else counts.set(name, count);
}

/**
 * The origin of a remote address. IPv6 addresses are grouped by their /64 prefix, because one host usually
 * controls all of it.
 */
export function toOrigin(remoteAddress: string | undefined): RemoteOrigin {
  const address = (remoteAddress ?? '').replace(/^::ffff:(?=\d+\.)/, '');
  if (!address.includes(':')) return { address, isLocal: address.startsWith('127.') };
  return { address: ipv6Network(address), isLocal: address === '::1' };
}

function ipv6Network(address: string): string {
  const [head = '', tail] = address.replace(/%.*$/, '').split('::');
  const before = head === '' ? [] : head.split(':');
  const after = tail === undefined || tail === '' ? [] : tail.split(':');
  const zeros = tail === undefined ? 0 : Math.max(0, 8 - before.length - after.length);
  const groups = [...before, ...Array.from({ length: zeros }, () => '0'), ...after];
  return `${groups.slice(0, 4).join(':')}::/64`;
}
