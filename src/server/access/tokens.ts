// Authenticates bearer tokens, and notifies the connections that hold one when it is revoked or expires.

import type { Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { missingBearerPlaceholder } from '../../base/http.js';
import { tokenUri } from '../../certificates/identity.js';
import { isJwt, parseTokenId, tokenMatches } from '../../certificates/tokens.js';
import { principalToUserName, type Token } from '../../kv/access/model.js';
import { anonymousPrincipal, type Principal } from '../api/caller.js';
import type { Authorizer } from './authorizer.js';
import { staleAccessTableMessage, type FreshnessGuard } from './freshness-guard.js';
import { badTokenDenial, jwtNotConfiguredDenial, missingBearerDenial, type Denial } from './denials.js';

/** Receives the token's principal, or `DENIED`, or `UNAVAILABLE` if the node cannot confirm its table. */
export type AuthenticateCallback = (result: Principal | KvorumError) => void;

/** Implemented by jwt-verifier.ts, which needs promises and files. */
export interface JwtAuthenticator {
  /** The principal of a JWT that was verified earlier and is still valid. */
  findVerified(text: string): Principal | undefined;
  /** Calls `done` once, from outside the node. It gets the principal, `DENIED` or `OVERLOADED`. */
  verify(text: string, done: AuthenticateCallback): void;
}

export interface TokenAuthenticatorOptions {
  readonly timers: Pick<Timers, 'defer'>;
  /** `undefined` if the node accepts no JWTs. */
  readonly jwtAuthenticator: JwtAuthenticator | undefined;
  readonly authorizer: Authorizer;
  readonly freshnessGuard: FreshnessGuard;
  /** The cluster name in certificates, so that a user's token and certificate give the same principal. */
  readonly certificateClusterName: string | undefined;
}

interface TokenWatchers {
  readonly principal: Principal;
  readonly endCallbacks: Set<() => void>;
}

const authenticateRights = { operation: 'authenticate', privilege: 'anyone', keys: [] } as const;

/** A JWT gets here only on a node without JWT settings. */
function explainBadToken(text: string): Denial {
  if (text === missingBearerPlaceholder) return missingBearerDenial;
  return isJwt(text) ? jwtNotConfiguredDenial : badTokenDenial;
}

export class TokenAuthenticator {
  private readonly options: TokenAuthenticatorOptions;
  /** By token id. */
  private readonly watchersByTokenId = new Map<string, TokenWatchers>();
  /**
   * All connections with one token share its principal. Each request compares the name and the token id several
   * times, and V8 compares two strings by content unless they are the same object.
   */
  private readonly principalByToken = new WeakMap<Token, Principal>();

  constructor(options: TokenAuthenticatorOptions) {
    this.options = options;
  }

  /** Calls `done` once: immediately for a known or malformed token, otherwise after a ReadIndex round. */
  authenticate(text: string, address: string, done: AuthenticateCallback): void {
    const { authorizer, freshnessGuard, jwtAuthenticator } = this.options;
    if (jwtAuthenticator !== undefined && isJwt(text))
      return this.authenticateJwt(jwtAuthenticator, text, address, done);
    const deny = (): void => {
      const denial = explainBadToken(text);
      authorizer.reportDecision({ principal: anonymousPrincipal, address }, authenticateRights, denial);
      done(new KvorumError('DENIED', denial.message, { details: { reason: denial.reason } }));
    };
    const id = parseTokenId(text);
    if (id === undefined) return deny();
    const known = this.verifyToken(id, text);
    if (known !== undefined) return done(known);
    freshnessGuard.awaitFresh(Infinity, 0, (isConfirmed) => {
      const principal = this.verifyToken(id, text);
      if (principal !== undefined) done(principal);
      else if (isConfirmed) deny();
      else done(new KvorumError('UNAVAILABLE', staleAccessTableMessage));
    });
  }

  /** Calls `onEnded` once when the principal's token stops being valid. Returns a function that cancels this. */
  watchToken(principal: Principal, onEnded: () => void): () => void {
    const { tokenId } = principal;
    if (tokenId === undefined) return () => undefined;
    const holders = this.watchersByTokenId.get(tokenId) ?? { principal, endCallbacks: new Set() };
    this.watchersByTokenId.set(tokenId, holders);
    holders.endCallbacks.add(onEnded);
    return () => {
      holders.endCallbacks.delete(onEnded);
      if (holders.endCallbacks.size === 0 && this.watchersByTokenId.get(tokenId) === holders)
        this.watchersByTokenId.delete(tokenId);
    };
  }

  /** Notifies the holders of all tokens that are no longer valid. */
  reauthorizeAll(): void {
    for (const tokenId of this.watchersByTokenId.keys()) this.reauthorize(tokenId);
  }

  reauthorize(tokenId: string): void {
    const holders = this.watchersByTokenId.get(tokenId);
    if (holders === undefined || this.options.authorizer.hasValidToken(holders.principal)) return;
    this.watchersByTokenId.delete(tokenId);
    for (const onEnded of [...holders.endCallbacks]) onEnded();
  }

  private authenticateJwt(jwts: JwtAuthenticator, text: string, address: string, done: AuthenticateCallback): void {
    const { authorizer, timers } = this.options;
    const known = jwts.findVerified(text);
    if (known !== undefined) return done(known);
    const finish: AuthenticateCallback = (result) => {
      if (!(result instanceof KvorumError)) {
        const rights = { ...authenticateRights, operation: 'login' } as const;
        authorizer.observer?.({
          principal: result,
          address,
          user: principalToUserName(result.name),
          rights,
          outcome: 'applied',
        });
      } else if (result.code === 'DENIED') {
        const denial = { reason: 'token', message: result.message } as const;
        authorizer.reportDecision({ principal: anonymousPrincipal, address }, authenticateRights, denial);
      }
      done(result);
    };
    jwts.verify(text, (result) => timers.defer(() => finish(result)));
  }

  private verifyToken(tokenId: string, text: string): Principal | undefined {
    const { authorizer, certificateClusterName } = this.options;
    const token = authorizer.table.tokens.get(tokenId);
    if (token === undefined || !tokenMatches(text, token.sha256)) return undefined;
    let principal = this.principalByToken.get(token);
    if (principal === undefined) {
      principal = { name: tokenUri(certificateClusterName, token.user), tokenId: token.id };
      this.principalByToken.set(token, principal);
    }
    return authorizer.hasValidToken(principal) ? principal : undefined;
  }
}
