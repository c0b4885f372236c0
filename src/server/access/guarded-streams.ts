// Authorizes streams when they open and for as long as they run. Every stream is tracked, even while access
// control is off, because `enable` must end those that are no longer allowed.

import type { PrincipalName } from '../../kv/commands.js';
import { KvorumError } from '../../base/errors.js';
import { isStorageFailure, type Principal } from '../api/caller.js';
import type { PendingStreamOpen } from '../api/dispatcher.js';
import type { StreamSource } from '../api/streams.js';
import type { Authorizer } from './authorizer.js';
import type { Denial } from './denials.js';
import { staleAccessTableMessage, type FreshnessGuard } from './freshness-guard.js';
import { requiredRights, type Rights } from './rights.js';
import { UserCountLimiter } from './user-limits.js';

export interface GuardedStreamsOptions {
  readonly authorizer: Authorizer;
  readonly freshnessGuard: FreshnessGuard;
  /**
   * Whether keys may be served only if a recent ReadIndex round has confirmed that the access table is
   * current.
   */
  needsFreshTable(): boolean;
  /** Whether the access table may be too old to decide anything until a ReadIndex round confirms it. */
  isEnabledStateUnknown(): boolean;
  /** Closes the connections that use the principal's token, if it has ended. */
  closeIfTokenInvalid(principal: Principal): void;
}

interface GuardedStream extends PendingStreamOpen {
  /** `undefined` until the stream is allowed. */
  source: StreamSource | undefined;
  /** Computed at the first check. */
  rights: Rights | undefined;
}

export class GuardedStreams {
  private readonly options: GuardedStreamsOptions;
  private readonly streams = new Set<GuardedStream>();
  private readonly streamLimiter: UserCountLimiter;

  constructor(options: GuardedStreamsOptions) {
    this.options = options;
    this.streamLimiter = new UserCountLimiter('streams', () => options.authorizer.table);
  }

  /**
   * Throws if the stream is malformed, if its user has reached the stream limit, or if the topic's own `open`
   * throws. A missing right does not throw: it ends the stream later.
   */
  open(opening: PendingStreamOpen): StreamSource {
    const stream: GuardedStream = { ...opening, source: undefined, rights: undefined };
    const freeSlot = this.streamLimiter.acquireSlot(stream.caller.principal);
    if (freeSlot instanceof KvorumError) throw freeSlot;
    try {
      if (this.isAllowedNow(stream)) {
        stream.source = stream.open();
      } else {
        const bytes = stream.argument.length;
        this.options.freshnessGuard.awaitFresh(Infinity, bytes, (isConfirmed) =>
          this.authorizeAndStart(stream, isConfirmed),
        );
      }
    } catch (error) {
      freeSlot();
      throw error;
    }
    this.streams.add(stream);
    return {
      next: () => stream.source?.next(),
      syncedRevision: () => stream.source?.syncedRevision?.(),
      isAllowed: () => stream.source !== undefined,
      close: () => {
        freeSlot();
        this.streams.delete(stream);
        stream.source?.close();
      },
    };
  }

  /** The principal of each open stream. */
  *principals(): Iterable<PrincipalName> {
    for (const { caller } of this.streams) yield caller.principal.name;
  }

  /** Ends the running streams that are no longer allowed; with `tokensOnly`, those whose token has ended. */
  reauthorize(tokensOnly: boolean): void {
    const { authorizer } = this.options;
    for (const stream of this.streams) {
      const { principal } = stream.caller;
      if (stream.source === undefined || !authorizer.isEnforcedFor(principal)) continue;
      if (tokensOnly && authorizer.hasValidToken(principal)) continue;
      const rights = cachedStreamRights(stream);
      const denial = authorizer.findDenial(principal, rights);
      if (denial === undefined) continue;
      authorizer.reportDecision(stream.caller, rights, denial);
      this.deny(stream, denial);
    }
  }

  /** Ends the running streams that carry keys. Their readers resume on another node. */
  endStreamsExposingKeys(): void {
    for (const stream of this.streams) {
      if (stream.source === undefined || !exposesKeys(cachedStreamRights(stream))) continue;
      stream.sink.end('UNAVAILABLE', staleAccessTableMessage);
    }
  }

  /** A client gives up a denied stream, but resumes one whose connection closes, and then with a fresh token. */
  private deny(stream: GuardedStream, { message }: Denial): void {
    this.options.closeIfTokenInvalid(stream.caller.principal);
    if (this.streams.has(stream)) stream.sink.end('DENIED', message);
  }

  private isAllowedNow(stream: GuardedStream): boolean {
    const { authorizer, freshnessGuard, needsFreshTable, isEnabledStateUnknown } = this.options;
    const { caller } = stream;
    if (isEnabledStateUnknown()) return false;
    if (!authorizer.isEnforcedFor(caller.principal) && !needsFreshTable()) return true;
    const rights = cachedStreamRights(stream);
    if (authorizer.findDenial(caller.principal, rights) !== undefined) return false;
    if (exposesKeys(rights) && needsFreshTable() && !freshnessGuard.isFresh) return false;
    authorizer.reportDecision(caller, rights, undefined);
    return true;
  }

  private authorizeAndStart(stream: GuardedStream, isConfirmed: boolean): void {
    const { authorizer } = this.options;
    const { caller, sink } = stream;
    if (!this.streams.has(stream)) return;
    if (!isConfirmed) return sink.end('UNAVAILABLE', staleAccessTableMessage);
    const rights = cachedStreamRights(stream);
    const denial = authorizer.findDenial(caller.principal, rights);
    authorizer.reportDecision(caller, rights, denial);
    if (denial !== undefined) return this.deny(stream, denial);
    try {
      const source = stream.open();
      // The source may have ended the stream while it opened.
      if (!this.streams.has(stream)) return source.close();
      stream.source = source;
      sink.wake();
    } catch (error) {
      if (!KvorumError.is(error) || isStorageFailure(error)) throw error;
      sink.end(error.code, error.message);
    }
  }
}

function cachedStreamRights(stream: GuardedStream): Rights {
  return (stream.rights ??= requiredRights(stream));
}

function exposesKeys({ keys, privilege }: Rights): boolean {
  return keys.length > 0 || privilege === 'backup';
}
