// The access table: users, roles, tokens, and whether access control is enabled. It stores items and rolls
// back a failed command; the rules for changing them are in operations/access. Items are immutable, so a
// reader may keep one and compare it by identity. The order of the maps differs between replicas, so no
// result may depend on it.

import { assertNever } from '../../base/assert.js';
import type { ByteString } from '../../base/bytes.js';
import type { Hash64 } from '../../base/hash.js';
import {
  principalToUserName,
  type AccessState,
  type AccessView,
  type Role,
  type Token,
  type User,
} from '../access/model.js';
import { PermissionsCache } from '../access/permissions.js';
import { measureTokenUsage, type TokenUsage } from './token-limits.js';
import { kvLimits, type PrincipalName } from '../commands.js';
import { accessKey, accessRecord, itemStoreKey, type AccessItem } from '../records/access-record.js';
import { ContentHash } from '../state-hash.js';
import type { StoreOperation } from '../store.js';
import { hashTableRecord, type ReplicatedTable, type TableKind } from './table.js';
import type { TableUsage } from './usage.js';

interface StoredItem {
  readonly item: AccessItem;
  readonly recordBytes: number;
  readonly hash: readonly [high: number, low: number];
}

/** The state of a table that was never changed. It has no record. */
const initialState: AccessState = { isEnabled: false, version: 0, accessRevision: 0 };

/** The share of the cluster's sessions and leases that a user gets unless its limits say otherwise. */
const defaultUserLimits = { sessions: kvLimits.sessionsMax / 4, leases: kvLimits.leasesMax / 4 } as const;

export class AccessTable implements ReplicatedTable, AccessView {
  readonly hash = new ContentHash();
  /**
   * The table has no deadline: tokens expire by the wall clock, so nodes check a token's expiry when it is
   * used.
   */
  readonly nextDeadlineMs = undefined;
  state = initialState;
  readonly users = new Map<string, User>();
  readonly roles = new Map<string, Role>();
  readonly tokens = new Map<string, Token>();
  readonly permissions: PermissionsCache = new PermissionsCache(this);
  /** The encoded size of all users and roles. */
  definitionBytes = 0;
  flushBytes = 0;
  private readonly tokensByUser = new Map<string, Set<Token>>();
  private readonly itemsByStoreKey = new Map<ByteString, StoredItem>();
  /** For each item that the current command changed, the item before the command. */
  private readonly itemsBeforeCommand = new Map<ByteString, StoredItem | undefined>();
  /** For each item that changed since the last flush, the item in the store. */
  private readonly itemsBeforeFlush = new Map<ByteString, StoredItem | undefined>();
  /** Kept until a token changes, because every status request needs it. */
  private lastTokenUsage: TokenUsage | undefined;

  get size(): number {
    return this.users.size;
  }

  /** The limit on tokens, or on a user's logins, of which the largest share is in use. */
  tokenUsage(hasFleetLogins: boolean, wallMs: number): TableUsage {
    if (this.lastTokenUsage?.hasFleetLogins !== hasFleetLogins || wallMs >= this.lastTokenUsage.validUntilMs)
      this.lastTokenUsage = measureTokenUsage(this.tokensByUser, hasFleetLogins, wallMs);
    return this.lastTokenUsage.usage;
  }

  countTokens(user: string): number {
    return this.tokensByUser.get(user)?.size ?? 0;
  }

  listTokens(user: string): Token[] {
    return [...(this.tokensByUser.get(user) ?? [])];
  }

  /**
   * How many sessions or leases the principal may hold. There is no per-user limit while access control is
   * off.
   */
  userLimit(principal: PrincipalName | undefined, what: keyof typeof defaultUserLimits): number {
    if (!this.state.isEnabled) return Infinity;
    return this.users.get(principalToUserName(principal) ?? '')?.limits[what] ?? defaultUserLimits[what];
  }

  /** The limit of the user with this name; `Infinity` if there is no such user, or access control is off. */
  limitOf(name: string, what: keyof typeof defaultUserLimits): number {
    const user = this.state.isEnabled ? this.users.get(name) : undefined;
    return user === undefined ? Infinity : (user.limits[what] ?? defaultUserLimits[what]);
  }

  /** Adds or replaces an item. `commit` or `rollBack` must follow within the same command. */
  put(item: AccessItem): void {
    const key = itemStoreKey(item);
    this.stageChange(key, toStoredItem(key, item, accessRecord.encode(item)));
  }

  /** As `put`. */
  remove(kind: 'user' | 'role' | 'token', name: string): void {
    this.stageChange(accessKey(kind, name), undefined);
  }

  /** Keeps the changes of the current command and adds them to `effects`. */
  commit(effects: Hash64): void {
    for (const key of [...this.itemsBeforeCommand.keys()].sort()) {
      const now = this.itemsByStoreKey.get(key);
      const [high, low] = now?.hash ?? [0, 0];
      effects.addText(key).addNumber(high).addNumber(low);
      this.flushBytes += key.length + (now?.recordBytes ?? 0);
      if (!this.itemsBeforeFlush.has(key)) this.itemsBeforeFlush.set(key, this.itemsBeforeCommand.get(key));
    }
    this.itemsBeforeCommand.clear();
  }

  /** Undoes the changes of the current command. */
  rollBack(): void {
    for (const [key, before] of this.itemsBeforeCommand) this.set(key, before);
    this.itemsBeforeCommand.clear();
  }

  loadRecord(storeKey: ByteString, record: Uint8Array): void {
    const stored = toStoredItem(storeKey, accessRecord.decode(storeKey, record), record);
    this.set(storeKey, stored);
    this.hash.add(...stored.hash);
  }

  expire(): void {
    // Expired tokens are removed when new ones are made.
  }

  drainFlushOperations(operations: StoreOperation[]): void {
    for (const [key, before] of this.itemsBeforeFlush) {
      const now = this.itemsByStoreKey.get(key);
      if (before !== undefined) this.hash.subtract(...before.hash);
      if (now === undefined) {
        operations.push({ type: 'delete', key });
        continue;
      }
      this.hash.add(...now.hash);
      operations.push({ type: 'put', key, value: accessRecord.encode(now.item) });
    }
    this.itemsBeforeFlush.clear();
    this.flushBytes = 0;
  }

  private stageChange(key: ByteString, stored: StoredItem | undefined): void {
    if (!this.itemsBeforeCommand.has(key)) this.itemsBeforeCommand.set(key, this.itemsByStoreKey.get(key));
    this.set(key, stored);
  }

  private set(key: ByteString, stored: StoredItem | undefined): void {
    const before = this.itemsByStoreKey.get(key);
    if (before !== undefined) this.indexItem(before, false);
    if (stored === undefined) {
      this.itemsByStoreKey.delete(key);
      return;
    }
    this.itemsByStoreKey.set(key, stored);
    this.indexItem(stored, true);
  }

  /** Adds an item to the public maps, or removes it from them. */
  private indexItem({ item, recordBytes }: StoredItem, isAdded: boolean): void {
    switch (item.kind) {
      case 'state':
        this.state = isAdded ? item.state : initialState;
        return;
      case 'token':
        this.indexToken(item.token, isAdded);
        return;
      case 'user':
        setOrDelete(this.users, item.user.name, isAdded ? item.user : undefined);
        break;
      case 'role':
        setOrDelete(this.roles, item.role.name, isAdded ? item.role : undefined);
        break;
      default:
        assertNever(item);
    }
    this.definitionBytes += isAdded ? recordBytes : -recordBytes;
  }

  private indexToken(token: Token, isAdded: boolean): void {
    this.lastTokenUsage = undefined;
    const ofUser = this.tokensByUser.get(token.user) ?? new Set();
    if (isAdded) ofUser.add(token);
    else ofUser.delete(token);
    setOrDelete(this.tokensByUser, token.user, ofUser.size > 0 ? ofUser : undefined);
    setOrDelete(this.tokens, token.id, isAdded ? token : undefined);
  }
}

function toStoredItem(key: ByteString, item: AccessItem, record: Uint8Array): StoredItem {
  return { item, recordBytes: record.length, hash: hashTableRecord(key, record) };
}

function setOrDelete<T>(map: Map<string, T>, name: string, value: T | undefined): void {
  if (value === undefined) map.delete(name);
  else map.set(name, value);
}

export const accessTable: TableKind<AccessTable> = {
  recordKind: accessRecord,
  create: () => new AccessTable(),
};
