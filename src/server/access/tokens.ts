// Authenticates bearer tokens, and notifies the connections that hold one when it is revoked or expires.

import { KvorumError } from '../../base/errors.js';
import { tokenUriOf } from '../../certificates/identity.js';
import { tokenIdOf, tokenMatches } from '../../certificates/tokens.js';
import type { Token } from '../../kv/access/model.js';
import { anonymous, type Principal } from '../api/caller.js';
import type { Authorizer } from './authorizer.js';
import { unconfirmedMessage, type Confirmations } from './confirmations.js';
import { badToken } from './refusals.js';

/** Receives the token's principal, or `DENIED`, or `UNAVAILABLE` if the node cannot confirm its table. */
export type Authenticated = (result: Principal | KvorumError) => void;

export interface TokensOptions {
  readonly authorizer: Authorizer;
  readonly confirmations: Confirmations;
  /** The cluster name in certificates, so that a user's token and certificate give the same principal. */
  readonly cluster: string | undefined;
}

interface Holders {
  readonly principal: Principal;
  readonly ended: Set<() => void>;
}

export class Tokens {
  private readonly options: TokensOptions;
  /** By token id. */
  private readonly holders = new Map<string, Holders>();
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
    const { authorizer, confirmations } = this.options;
    const deny = (): void => {
      const rights = { operation: 'authenticate', privilege: 'anyone', keys: [] } as const;
      authorizer.decided({ principal: anonymous, address }, rights, badToken);
      done(new KvorumError('DENIED', badToken.message, { details: { reason: badToken.reason } }));
    };
    const id = tokenIdOf(text);
    if (id === undefined) return deny();
    const known = this.principalOf(id, text);
    if (known !== undefined) return done(known);
    confirmations.await(Infinity, 0, (isConfirmed) => {
      const principal = this.principalOf(id, text);
      if (principal !== undefined) done(principal);
      else if (isConfirmed) deny();
      else done(new KvorumError('UNAVAILABLE', unconfirmedMessage));
    });
  }

  /** Calls `ended` once when the principal's token stops being valid. Returns a function that cancels this. */
  hold(principal: Principal, ended: () => void): () => void {
    const { tokenId } = principal;
    if (tokenId === undefined) return () => undefined;
    const holders = this.holders.get(tokenId) ?? { principal, ended: new Set() };
    this.holders.set(tokenId, holders);
    holders.ended.add(ended);
    return () => {
      holders.ended.delete(ended);
      if (holders.ended.size === 0 && this.holders.get(tokenId) === holders) this.holders.delete(tokenId);
    };
  }

  /** Notifies the holders of all tokens that are no longer valid. */
  reviewAll(): void {
    for (const tokenId of this.holders.keys()) this.review(tokenId);
  }

  review(tokenId: string): void {
    const holders = this.holders.get(tokenId);
    if (holders === undefined || this.options.authorizer.hasValidToken(holders.principal)) return;
    this.holders.delete(tokenId);
    for (const ended of [...holders.ended]) ended();
  }

  private principalOf(tokenId: string, text: string): Principal | undefined {
    const { authorizer, cluster } = this.options;
    const token = authorizer.table.tokens.get(tokenId);
    if (token === undefined || !tokenMatches(text, token.sha256)) return undefined;
    let principal = this.principals.get(token);
    if (principal === undefined) {
      principal = { name: tokenUriOf(cluster, token.user), tokenId: token.id };
      this.principals.set(token, principal);
    }
    return authorizer.hasValidToken(principal) ? principal : undefined;
  }
}
