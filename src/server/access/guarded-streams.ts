// Authorizes streams when they open and for as long as they run. Every stream is tracked, even while access
// control is off, because `enable` must end those that are no longer allowed.

import type { PrincipalName } from '../../kv/commands.js';
import { KvorumError } from '../../base/errors.js';
import { isStorageFailure, type Caller, type Principal } from '../api/caller.js';
import type { PendingStreamOpen } from '../api/dispatcher.js';
import type { StreamSink, StreamSource } from '../api/streams.js';
import type { Authorizer } from './authorizer.js';
import type { Denial } from './denials.js';
import { staleAccessTableMessage, type FreshnessGuard } from './freshness-guard.js';
import type { LoginActivity } from './login-activity.js';
import { requiredRights, type Rights } from './rights.js';
import { UserCountLimiter } from './user-limits.js';

export interface GuardedStreamsOptions {
  readonly authorizer: Authorizer;
  readonly freshnessGuard: FreshnessGuard;
  readonly loginActivity: LoginActivity;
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

/** A node may have a million streams, so each is one object without closures of its own. */
class GuardedStream implements StreamSource {
  readonly kind = 'openStream';
  readonly topic: string;
  readonly argument: Uint8Array;
  readonly caller: Caller;
  readonly sink: StreamSink;
  /** `undefined` until the stream is allowed. */
  source: StreamSource | undefined;
  /** Computed at the first check. */
  rights: Rights | undefined;
  releaseLogin: (() => void) | undefined;
  private readonly freeSlot: () => void;
  private readonly openStreams: Set<GuardedStream>;

  constructor(opening: PendingStreamOpen, freeSlot: () => void, openStreams: Set<GuardedStream>) {
    this.topic = opening.topic;
    this.argument = opening.argument;
    this.caller = opening.caller;
    this.sink = opening.sink;
    this.freeSlot = freeSlot;
    this.openStreams = openStreams;
  }

  next(): Uint8Array | undefined {
    return this.source?.next();
  }

  syncedRevision(): number | undefined {
    return this.source?.syncedRevision?.();
  }

  isAllowed(): boolean {
    return this.source !== undefined;
  }

  close(): void {
    this.releaseLogin?.();
    this.freeSlot();
    this.openStreams.delete(this);
    this.source?.close();
  }
}

export class GuardedStreams {
  private readonly options: GuardedStreamsOptions;
  private readonly streams = new Set<GuardedStream>();
  readonly streamLimiter: UserCountLimiter;

  constructor(options: GuardedStreamsOptions) {
    this.options = options;
    this.streamLimiter = new UserCountLimiter('streams', () => options.authorizer.table);
  }

  /**
   * Throws if the stream is malformed, if its user has reached the stream limit, or if the topic's own `open`
   * throws. A missing right does not throw: it ends the stream later.
   */
  open(opening: PendingStreamOpen): StreamSource {
    const { principal } = opening.caller;
    const freeSlot = this.streamLimiter.acquireSlot(principal);
    if (freeSlot instanceof KvorumError) throw freeSlot;
    const stream = new GuardedStream(opening, freeSlot, this.streams);
    try {
      if (this.isAllowedNow(stream)) stream.source = opening.open();
      else this.startWhenFresh(stream, opening);
    } catch (error) {
      freeSlot();
      throw error;
    }
    this.streams.add(stream);
    stream.releaseLogin = this.options.loginActivity.markInUse(principal.tokenId);
    return stream;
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

  private startWhenFresh(stream: GuardedStream, opening: PendingStreamOpen): void {
    // A malformed stream must fail now, while the error can still end only this stream.
    cachedStreamRights(stream);
    this.options.freshnessGuard.awaitFresh(Infinity, stream.argument.length, (isConfirmed) =>
      this.authorizeAndStart(stream, opening, isConfirmed),
    );
  }

  private authorizeAndStart(stream: GuardedStream, opening: PendingStreamOpen, isConfirmed: boolean): void {
    const { authorizer } = this.options;
    const { caller, sink } = stream;
    if (!this.streams.has(stream)) return;
    if (!isConfirmed) return sink.end('UNAVAILABLE', staleAccessTableMessage);
    const rights = cachedStreamRights(stream);
    const denial = authorizer.findDenial(caller.principal, rights);
    authorizer.reportDecision(caller, rights, denial);
    if (denial !== undefined) return this.deny(stream, denial);
    try {
      const source = opening.open();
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
