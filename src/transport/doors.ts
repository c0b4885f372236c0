// Admission control: separate connection limits for unauthenticated connections, clients and members, so that
// no kind can starve another. A connection is unauthenticated until its hello is accepted. When that pool is
// full, the longest-idle connection of the address with the most connections is evicted. This class only
// decides; the listener closes the sockets.

import type { Origin } from '../base/env.js';

export type PlaceKind = 'client' | 'member';

export interface DoorLimits {
  readonly strangersMax: number;
  readonly clientsMax: number;
  /** The client limit for each non-loopback address. */
  readonly addressClientsMax: number;
  /** Member links beyond this limit stay in the unauthenticated pool. */
  readonly membersMax: number;
}

/** Why a client gets no slot: the node's limit or the per-address limit is reached. */
export type NoPlace = 'full' | 'address';

interface Place {
  readonly origin: Origin;
  kind: 'stranger' | PlaceKind;
}

export class Doors<Connection> {
  private readonly limits: DoorLimits;
  private readonly places = new Map<Connection, Place>();
  /** The unauthenticated connections, longest idle first. */
  private readonly strangers = new Map<Connection, Place>();
  private readonly strangersOf = new Map<string, number>();
  private readonly clientsOf = new Map<string, number>();
  private readonly membersOf = new Map<string, number>();
  private readonly counts: Record<PlaceKind, number> = { client: 0, member: 0 };

  constructor(limits: DoorLimits) {
    this.limits = limits;
  }

  get strangerCount(): number {
    return this.strangers.size;
  }

  count(kind: PlaceKind): number {
    return this.counts[kind];
  }

  /** Whether a member is connected from this address. */
  hasMembersOf({ address }: Origin): boolean {
    return this.membersOf.has(address);
  }

  /** Adds a new connection as unauthenticated. Returns the connection evicted for it, if any. */
  arrive(connection: Connection, origin: Origin): Connection | undefined {
    const place: Place = { origin, kind: 'stranger' };
    this.places.set(connection, place);
    return this.addStranger(connection, place);
  }

  /** Records activity on an unauthenticated connection, which moves it to the end of the eviction order. */
  touch(connection: Connection): void {
    const place = this.strangers.get(connection);
    if (place === undefined) return;
    this.strangers.delete(connection);
    this.strangers.set(connection, place);
  }

  /**
   * Gives an identified connection a slot. If none is free, returns the reason, and the connection stays
   * unauthenticated.
   */
  admit(connection: Connection, kind: PlaceKind): NoPlace | undefined {
    const place = this.strangers.get(connection);
    if (place === undefined) return undefined;
    const { address, isLocal } = place.origin;
    if (kind === 'client') {
      const { clientsMax, addressClientsMax } = this.limits;
      if (this.counts.client >= clientsMax) return 'full';
      const ofAddress = this.clientsOf.get(address) ?? 0;
      if (!isLocal && ofAddress >= addressClientsMax) return 'address';
    } else if (this.counts.member >= this.limits.membersMax) return undefined;
    this.removeStranger(connection, place);
    place.kind = kind;
    this.counts[kind]++;
    add(kind === 'client' ? this.clientsOf : this.membersOf, address, 1);
    return undefined;
  }

  /**
   * Frees the slot of a closing connection, which counts as unauthenticated until the close completes. Like
   * `arrive`, returns the evicted connection.
   */
  release(connection: Connection): Connection | undefined {
    const place = this.places.get(connection);
    if (place === undefined || place.kind === 'stranger') return undefined;
    this.giveUp(connection, place);
    place.kind = 'stranger';
    return this.addStranger(connection, place);
  }

  /** Removes a closed connection. */
  leave(connection: Connection): void {
    const place = this.places.get(connection);
    if (place === undefined) return;
    this.places.delete(connection);
    this.giveUp(connection, place);
  }

  /** Evicts the next unauthenticated connection and returns it. */
  shed(): Connection | undefined {
    const most = Math.max(0, ...this.strangersOf.values());
    for (const [connection, { origin }] of this.strangers) {
      if (this.strangersOf.get(origin.address) !== most) continue;
      this.leave(connection);
      return connection;
    }
    return undefined;
  }

  private addStranger(connection: Connection, place: Place): Connection | undefined {
    this.strangers.set(connection, place);
    add(this.strangersOf, place.origin.address, 1);
    return this.strangers.size > this.limits.strangersMax ? this.shed() : undefined;
  }

  private removeStranger(connection: Connection, { origin }: Place): void {
    if (this.strangers.delete(connection)) add(this.strangersOf, origin.address, -1);
  }

  private giveUp(connection: Connection, place: Place): void {
    if (place.kind === 'stranger') {
      this.removeStranger(connection, place);
      return;
    }
    this.counts[place.kind]--;
    add(place.kind === 'client' ? this.clientsOf : this.membersOf, place.origin.address, -1);
  }
}

function add(counts: Map<string, number>, name: string, change: number): void {
  const count = (counts.get(name) ?? 0) + change;
  if (count === 0) counts.delete(name);
  else counts.set(name, count);
}

/**
 * The origin of a remote address. IPv6 addresses are grouped by their /64 prefix, because one host usually
 * controls all of it.
 */
export function originOf(remoteAddress: string | undefined): Origin {
  const address = (remoteAddress ?? '').replace(/^::ffff:(?=\d+\.)/, '');
  if (!address.includes(':')) return { address, isLocal: address.startsWith('127.') };
  return { address: networkOf(address), isLocal: address === '::1' };
}

function networkOf(address: string): string {
  const [head = '', tail] = address.replace(/%.*$/, '').split('::');
  const before = head === '' ? [] : head.split(':');
  const after = tail === undefined || tail === '' ? [] : tail.split(':');
  const zeros = tail === undefined ? 0 : Math.max(0, 8 - before.length - after.length);
  const groups = [...before, ...Array.from({ length: zeros }, () => '0'), ...after];
  return `${groups.slice(0, 4).join(':')}::/64`;
}
