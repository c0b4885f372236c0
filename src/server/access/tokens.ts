// Authenticates bearer tokens, and notifies the connections that hold one when it is revoked or expires.

import { KvorumError } from '../../base/errors.js';
import { tokenUri } from '../../certificates/identity.js';
import { parseTokenId, tokenMatches } from '../../certificates/tokens.js';
import type { Token } from '../../kv/access/model.js';
import { anonymous, type Principal } from '../api/caller.js';
import type { Authorizer } from './authorizer.js';
import { unconfirmedMessage, type FreshnessGuard } from './freshness-guard.js';
import { badToken } from './denials.js';

/** Receives the token's principal, or `DENIED`, or `UNAVAILABLE` if the node cannot confirm its table. */
export type Authenticated = (result: Principal | KvorumError) => void;

export interface TokensOptions {
  readonly authorizer: Authorizer;
  readonly freshness: FreshnessGuard;
  /** The cluster name in certificates, so that a user's token and certificate give the same principal. */
  readonly cluster: string | undefined;
}

interface TokenWatchers {
  readonly principal: Principal;
  readonly ended: Set<() => void>;
}

export class Tokens {
  private readonly options: TokensOptions;
  /** By token id. */
  private readonly watchers = new Map<string, TokenWatchers>();
  /**
   * All connections with one token share its principal. Each request compares the name and the token id several
   * times, and V8 compares two strings by content unless they are the same object.
   */
  private readonly principals = new WeakMap<Token, Principal>();

  constructor(options: TokensOptions) {
    this.options = options;
  }

  /** Calls `done` once: immediately for a known or malformed token, otherwise after a ReadIndex round. */
  authenticate(text: string, address: string, done: Authenticated): void {
    const { authorizer, freshness } = this.options;
    const deny = (): void => {
      const rights = { operation: 'authenticate', privilege: 'anyone', keys: [] } as const;
      authorizer.reportDecision({ principal: anonymous, address }, rights, badToken);
      done(new KvorumError('DENIED', badToken.message, { details: { reason: badToken.reason } }));
    };
    const id = parseTokenId(text);
    if (id === undefined) return deny();
    const known = this.verifyToken(id, text);
    if (known !== undefined) return done(known);
    freshness.await(Infinity, 0, (isConfirmed) => {
      const principal = this.verifyToken(id, text);
      if (principal !== undefined) done(principal);
      else if (isConfirmed) deny();
      else done(new KvorumError('UNAVAILABLE', unconfirmedMessage));
    });
  }

  /** Calls `ended` once when the principal's token stops being valid. Returns a function that cancels this. */
  watchToken(principal: Principal, ended: () => void): () => void {
    const { tokenId } = principal;
    if (tokenId === undefined) return () => undefined;
    const holders = this.watchers.get(tokenId) ?? { principal, ended: new Set() };
    this.watchers.set(tokenId, holders);
    holders.ended.add(ended);
    return () => {
      holders.ended.delete(ended);
      if (holders.ended.size === 0 && this.watchers.get(tokenId) === holders) this.watchers.delete(tokenId);
    };
  }

  /** Notifies the holders of all tokens that are no longer valid. */
  reauthorizeAll(): void {
    for (const tokenId of this.watchers.keys()) this.reauthorize(tokenId);
  }

  reauthorize(tokenId: string): void {
    const holders = this.watchers.get(tokenId);
    if (holders === undefined || this.options.authorizer.hasValidToken(holders.principal)) return;
    this.watchers.delete(tokenId);
    for (const ended of [...holders.ended]) ended();
  }

  private verifyToken(tokenId: string, text: string): Principal | undefined {
    const { authorizer, cluster } = this.options;
    const token = authorizer.table.tokens.get(tokenId);
    if (token === undefined || !tokenMatches(text, token.sha256)) return undefined;
    let principal = this.principals.get(token);
    if (principal === undefined) {
      principal = { name: tokenUri(cluster, token.user), tokenId: token.id };
      this.principals.set(token, principal);
    }
    return authorizer.hasValidToken(principal) ? principal : undefined;
  }
}
