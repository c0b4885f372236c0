// A simple reference model of the state machine: all in memory, with a full copy of the records per revision
// and sessions exactly as specified. It shares no code with the state machine.

import { usesSlot, kvLimits } from '../../src/kv/commands.js';
import type { Command, CommandResult, IdSessionHeader, KeyRecord } from '../../src/kv/commands.js';
import type { EntryToApply } from '../../src/kv/state-machine.js';
import { runTransaction } from './model-transactions.js';

interface ModelSession {
  /** The only principal that may use the session; `undefined` allows all. */
  owner: string | undefined;
  created: number;
  lastUse: number;
  acknowledged: number;
  closed: boolean;
  outcomes: Map<number, CommandResult>;
}

interface ModelLease {
  readonly holdsTtlKeys: boolean;
  readonly ttlMs: number;
  readonly deadlineMs: number;
  /** As for a session. */
  readonly owner: string | undefined;
}

interface ModelUser {
  readonly leasesMax: number;
  readonly writablePrefix: string;
}

export interface ModelRange {
  readonly start: string;
  readonly end: string | undefined;
  readonly limit: number;
  readonly reverse: boolean;
}

const sessionTtlMs = 60_000;
const window = 4_096;

export class KvModel {
  /** One per revision: all records by key. */
  readonly history: Map<string, KeyRecord>[] = [new Map()];
  readonly sessions = new Map<string, ModelSession>();
  /** Execution counts by session and sequence. None may exceed 1. */
  readonly executions = new Map<string, number>();
  /** The last revision at which each key was written or deleted. */
  readonly lastWrites = new Map<string, number>();
  /** By id. The records show which keys each lease has. */
  readonly leases = new Map<number, ModelLease>();
  /** By principal. A test that turns access control on sets what the rules for leases need to know. */
  readonly users = new Map<string | undefined, ModelUser>();
  /** Nothing before it can be read any more. */
  compactedRevision = 0;
  /** The changes through this revision may be removed. */
  prunedRevision = 0;
  clusterTimeMs = 0;
  wallTimeMs = 0;
  appliedIndex = 0;

  get revision(): number {
    return this.history.length - 1;
  }

  apply(entry: EntryToApply): CommandResult[] {
    this.appliedIndex = entry.index;
    if (entry.times !== undefined) {
      this.clusterTimeMs = Math.max(this.clusterTimeMs, entry.times.clusterTimeMs);
      this.wallTimeMs = Math.max(this.wallTimeMs, entry.times.wallTimeMs);
    }
    return entry.commands.map((command) => this.command(command));
  }

  range(query: ModelRange, revision: number): { records: KeyRecord[]; more: boolean } {
    const all = [...(this.history[revision] ?? new Map<string, KeyRecord>()).values()]
      .filter(({ key }) => key >= query.start && (query.end === undefined || key < query.end))
      .sort((a, b) => Buffer.compare(Buffer.from(a.key, 'latin1'), Buffer.from(b.key, 'latin1')));
    if (query.reverse) all.reverse();
    return { records: all.slice(0, query.limit), more: all.length > query.limit };
  }

  /** The cluster time at which the first session ends. */
  firstDeadline(): number | undefined {
    const deadlines = [...this.sessions.values()].map((session) => deadline(session));
    return deadlines.length === 0 ? undefined : Math.min(...deadlines);
  }

  private command(command: Command): CommandResult {
    if (command.kind === 'expireTables') {
      for (const [id, session] of this.sessions) {
        if (deadline(session) <= this.clusterTimeMs) this.sessions.delete(id);
      }
      return this.result('OK');
    }
    if (command.kind === 'raiseFormat') return this.result('OK');
    if (command.kind === 'compactHistory') {
      this.compact(Math.min(command.revision, this.revision), true);
      return this.result('OK');
    }
    if (command.kind === 'expireLeases') {
      const due = [...this.leases].filter(([, { deadlineMs }]) => deadlineMs <= this.clusterTimeMs);
      due.sort(([a, first], [b, second]) => first.deadlineMs - second.deadlineMs || a - b);
      return this.endLeases(due.map(([id]) => id));
    }
    if (command.kind === 'ageTtlLeases' || command.kind === 'countOutage') {
      const throughMs = command.kind === 'countOutage' ? command.throughMs : Infinity;
      for (const [id, lease] of this.leases) {
        if (lease.holdsTtlKeys && lease.deadlineMs <= throughMs + lease.ttlMs)
          this.leases.set(id, { ...lease, deadlineMs: Math.max(0, lease.deadlineMs - command.byMs) });
      }
      return this.result('OK');
    }
    if (command.kind === 'login') throw new Error('the twin has no access table');
    const stamp = command.session;
    if (usesSlot(stamp)) throw new Error('the twin knows sessions by their ids');
    const { sequence } = stamp;
    let session = this.sessions.get(stamp.sessionId);
    if (session === undefined) {
      const age = this.clusterTimeMs - stamp.createdClusterTimeMs;
      if (sequence !== 1 || age >= sessionTtlMs || age < -kvLimits.sessionAheadMsMax)
        return this.result('SESSION_EXPIRED');
      session = this.open(stamp, command.principal);
    }
    if (isDenied(session, command.principal)) return this.result('DENIED');
    if (session.closed) return this.result('SESSION_EXPIRED');
    session.lastUse = this.clusterTimeMs;
    const acknowledgedBefore = session.acknowledged;
    const kept = session.outcomes.get(sequence);
    session.acknowledged = Math.max(acknowledgedBefore, Math.min(stamp.acknowledgedThrough, sequence - 1));
    for (const key of session.outcomes.keys()) if (key <= session.acknowledged) session.outcomes.delete(key);
    if (sequence <= acknowledgedBefore) return this.result('STALE');
    if (kept !== undefined) return kept;
    if (sequence > session.acknowledged + window) return this.result('SESSION_LIMIT');
    const id = `${stamp.sessionId} ${sequence}`;
    this.executions.set(id, (this.executions.get(id) ?? 0) + 1);
    const { guard } = command;
    const guarding = guard && this.history[this.revision]?.get(guard.key);
    const isHeld = guarding?.createRevision === guard?.createRevision;
    const result = isHeld ? this.execute(command.operation, command.principal) : this.result('GUARD_FAILED');
    if (isHeld && command.operation.kind === 'closeSession') this.close(stamp.sessionId, session);
    else session.outcomes.set(sequence, result);
    return result;
  }

  private open(stamp: IdSessionHeader, owner: string | undefined): ModelSession {
    const session: ModelSession = {
      owner,
      created: stamp.createdClusterTimeMs,
      lastUse: this.clusterTimeMs,
      acknowledged: 0,
      closed: false,
      outcomes: new Map(),
    };
    this.sessions.set(stamp.sessionId, session);
    return session;
  }

  private close(id: string, session: ModelSession): void {
    session.closed = true;
    session.outcomes.clear();
    if (deadline(session) <= this.clusterTimeMs) this.sessions.delete(id);
  }

  private execute(
    operation: Extract<Command, { kind: 'client' }>['operation'],
    principal: string | undefined,
  ): CommandResult {
    const now = this.history[this.revision] ?? new Map<string, KeyRecord>();
    if (operation.kind === 'closeSession') return this.result('OK');
    if (operation.kind === 'compact') {
      if (operation.revision > this.revision) return this.result('CONFLICT');
      const { revision, keepsChanges = false } = operation;
      const count = keepsChanges && revision > this.compactedRevision ? 1 : 0;
      this.compact(revision, keepsChanges);
      return { ...this.result('OK'), count };
    }
    if (operation.kind === 'beginRevisions') {
      if (this.revision === 0) this.push(now, []);
      return this.result('OK');
    }
    if (operation.kind === 'changeAccess') throw new Error('the twin has no access table');
    if (operation.kind === 'raiseRevision') throw new Error('the twin keeps one state per revision, without gaps');
    if (operation.kind === 'deleteRange') {
      const { start, end } = operation;
      const victims = [...now.keys()].filter((key) => key >= start && (end === undefined || key < end));
      return this.remove(victims);
    }
    if (operation.kind === 'transaction') {
      const { path, records, written, refusal } = runTransaction(operation, now, this, principal);
      if (refusal !== undefined) return { ...this.result(refusal.code), count: refusal.step, path };
      if (written.length > 0) this.push(records, written);
      return { ...this.result('OK'), count: written.length, path };
    }
    if (operation.kind === 'grantLease') {
      const { leaseId, ttlMs, holdsTtlKeys = false } = operation;
      if (this.leases.has(leaseId)) return this.result('CONFLICT');
      const owner = operation.shared === true ? '*' : principal;
      if (!this.admitLease(owner, holdsTtlKeys)) return this.result('LEASE_LIMIT');
      this.leases.set(leaseId, { ttlMs, deadlineMs: this.clusterTimeMs + ttlMs, owner, holdsTtlKeys });
      return this.result('OK');
    }
    if (operation.kind === 'keepLeases') {
      let count = 0;
      for (const id of operation.leaseIds) {
        const lease = this.leases.get(id);
        if (lease === undefined || isDenied(lease, principal) || !this.mayWriteKeys(id, principal)) continue;
        this.leases.set(id, { ...lease, deadlineMs: this.clusterTimeMs + lease.ttlMs });
        count++;
      }
      return { ...this.result('OK'), count };
    }
    if (operation.kind === 'revokeLease') {
      const lease = this.leases.get(operation.leaseId);
      if (lease === undefined) return this.result('LEASE_NOT_FOUND');
      if (isDenied(lease, principal)) return this.result('DENIED');
      if (lease.holdsTtlKeys && !this.mayWriteKeys(operation.leaseId, principal)) return this.result('DENIED');
      return this.endLeases([operation.leaseId]);
    }
    const current = now.get(operation.key);
    if (
      operation.condition !== undefined &&
      operation.condition.revision !== (current === undefined ? 0 : current.modRevision)
    ) {
      return this.result('CONFLICT');
    }
    if (operation.kind === 'delete') return this.remove(current === undefined ? [] : [operation.key]);
    const { leaseId } = operation;
    const lease = leaseId === undefined ? undefined : this.leases.get(leaseId);
    if (leaseId !== undefined && lease === undefined) return this.result('LEASE_NOT_FOUND');
    if (lease !== undefined && isDenied(lease, principal)) return this.result('DENIED');
    const { keepValue = false, keepLease = false } = operation;
    if ((keepValue || keepLease) && current === undefined) return this.result('INVALID_ARGUMENT');
    const next = new Map(now);
    const revision = this.revision + 1;
    next.set(operation.key, {
      key: operation.key,
      value: (keepValue ? current?.value : undefined) ?? operation.value,
      createRevision: current?.createRevision ?? revision,
      modRevision: revision,
      version: (current?.version ?? 0) + 1,
      leaseId: (keepLease ? current?.leaseId : leaseId) ?? 0,
    });
    this.push(next, [operation.key]);
    return this.result('OK');
  }

  /** Evicts empty TTL leases if that admits a new lease. The model has too few leases to use up the reserve. */
  private admitLease(owner: string | undefined, holdsTtlKeys: boolean): boolean {
    const grantedMs = (lease: ModelLease): number => lease.deadlineMs - lease.ttlMs;
    let counted = [...this.leases]
      .filter(([, lease]) => holdsTtlKeys || !lease.holdsTtlKeys)
      .sort(([a, first], [b, second]) => grantedMs(first) - grantedMs(second) || a - b);
    const evicted: number[] = [];
    for (;;) {
      const own = counted.filter(([, lease]) => lease.owner === owner);
      const isAtUserLimit = own.length >= (this.users.get(owner)?.leasesMax ?? Infinity);
      if (!isAtUserLimit && counted.length < kvLimits.leasesMax) break;
      const victim = (isAtUserLimit ? own : counted).find(
        ([id, lease]) => lease.holdsTtlKeys && this.keysOf(id).length === 0,
      );
      if (victim === undefined) return false;
      evicted.push(victim[0]);
      counted = counted.filter((other) => other !== victim);
    }
    for (const id of evicted) this.leases.delete(id);
    return true;
  }

  private mayWriteKeys(id: number, principal: string | undefined): boolean {
    return this.keysOf(id).every((key) => key.startsWith(this.users.get(principal)?.writablePrefix ?? ''));
  }

  keysOf(id: number): string[] {
    return [...(this.history[this.revision]?.values() ?? [])]
      .filter(({ leaseId }) => leaseId === id)
      .map(({ key }) => key);
  }

  private endLeases(ids: readonly number[]): CommandResult {
    const keys = ids.flatMap((id) => this.keysOf(id));
    for (const id of ids) this.leases.delete(id);
    return this.remove(keys);
  }

  private compact(revision: number, keepsChanges: boolean): void {
    this.prunedRevision = Math.max(this.prunedRevision, revision - Number(keepsChanges));
    this.compactedRevision = Math.max(this.compactedRevision, revision);
  }

  private push(records: Map<string, KeyRecord>, written: readonly string[]): void {
    this.history.push(records);
    for (const key of written) this.lastWrites.set(key, this.revision);
  }

  private remove(keys: readonly string[]): CommandResult {
    if (keys.length > 0) {
      const next = new Map(this.history[this.revision]);
      for (const key of keys) next.delete(key);
      this.push(next, keys);
    }
    return { ...this.result('OK'), count: keys.length };
  }

  private result(code: CommandResult['code']): CommandResult {
    return { code, revision: this.revision, count: 0 };
  }
}

/** Whether the session or lease belongs to another principal. */
export function isDenied({ owner }: { readonly owner?: string | undefined }, principal: string | undefined): boolean {
  return owner !== undefined && owner !== '*' && owner !== principal;
}

function deadline(session: ModelSession): number {
  return (session.closed ? session.created : Math.max(session.created, session.lastUse)) + sessionTtlMs;
}
