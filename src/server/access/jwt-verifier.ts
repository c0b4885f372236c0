// Verifies JSON Web Tokens with `jose`. Each node verifies them on its own, so a JWT needs neither a replicated
// write nor a format level. No message repeats any part of a token whose signature is not verified.

import { createHash } from 'node:crypto';
import type * as Jose from 'jose';
import type { Clock, EventReporter, TimerHandle, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { tokenUri } from '../../certificates/identity.js';
import { accessLimits } from '../../kv/access/model.js';
import { isJwtNoLongerValid, type Principal } from '../api/caller.js';
import { defaultJwtAlgorithms, jwtSchema, type JwtConfig } from '../config/jwt.js';
import type { NodeEvent } from '../events.js';
import { JwksFile, type SigningKey } from './jwks-file.js';
import type { AuthenticateCallback, JwtAuthenticator } from './tokens.js';

export interface JwtVerifierOptions {
  readonly config: JwtConfig;
  /** The cluster name that certificates carry; `undefined` without TLS. */
  readonly certificateClusterName: string | undefined;
  readonly clock: Clock;
  readonly report: EventReporter<NodeEvent>;
}

const tokenBytesMax = 8_192;
/** How far the issuer's clock may be ahead. It applies to `nbf` only: a login never outlives `exp`. */
const clockSkewSeconds = 60;
const pollIntervalMs = 1_000;
const verifiedCacheEntriesMax = 10_000;
const pendingVerificationsMax = 1_024;
const shownClaimLengthMax = 200;

/** Loads `jose` and the keys. Rejects with `CONFIG`. */
export async function createJwtVerifier(options: JwtVerifierOptions): Promise<JwtVerifier> {
  // A configuration that a program built has not passed the cluster file's checks.
  const [issue] = jwtSchema.safeParse(options.config).error?.issues ?? [];
  if (issue !== undefined) throw new KvorumError('CONFIG', `${['jwt', ...issue.path].join('.')}: ${issue.message}`);
  return new JwtVerifier(options, await import('jose'));
}

export class JwtVerifier implements JwtAuthenticator {
  private readonly options: JwtVerifierOptions;
  private readonly jose: typeof Jose;
  private readonly jwks: JwksFile;
  private readonly algorithms: string[];
  private readonly userBySubject: ReadonlyMap<string, string>;
  /** By the token's SHA-256, oldest first. HTTP and etcd clients send their token with every call. */
  private readonly principalByTokenHash = new Map<string, Principal>();
  private pendingCount = 0;
  private polling: { readonly timers: Timers; readonly timer: TimerHandle } | undefined;

  constructor(options: JwtVerifierOptions, jose: typeof Jose) {
    const { jwks, subjects, algorithms = defaultJwtAlgorithms } = options.config;
    this.options = options;
    this.jose = jose;
    this.jwks = new JwksFile(jwks, options.report);
    this.algorithms = [...algorithms];
    this.userBySubject = new Map(Object.entries(subjects));
  }

  get warning(): string {
    return this.jwks.warning;
  }

  /** Polls the JWKS file until `stop`. */
  start(timers: Timers): void {
    this.jwks.refresh(true);
    this.polling = { timers, timer: timers.set(pollIntervalMs, () => this.start(timers)) };
  }

  stop(): void {
    this.polling?.timers.clear(this.polling.timer);
  }

  findVerified(text: string): Principal | undefined {
    const principal = this.principalByTokenHash.get(hashToken(text));
    return principal === undefined || isJwtNoLongerValid(principal, this.options.clock.wallMs())
      ? undefined
      : principal;
  }

  verify(text: string, done: AuthenticateCallback): void {
    if (this.pendingCount >= pendingVerificationsMax) {
      return done(
        new KvorumError(
          'OVERLOADED',
          `this node is verifying ${pendingVerificationsMax} JWTs, which is its limit; retry`,
        ),
      );
    }
    this.pendingCount++;
    void this.verifyAndMapToUser(text)
      .catch((error: unknown) => (KvorumError.is(error) ? error : invalidJwtError(this.describeVerifyError(error))))
      .then((result) => {
        this.pendingCount--;
        done(result);
      });
  }

  private async verifyAndMapToUser(text: string): Promise<Principal> {
    const { certificateClusterName, clock } = this.options;
    if (text.length > tokenBytesMax)
      throw invalidJwtError(`it has ${text.length} bytes, and the limit is ${tokenBytesMax}`);
    const { claims, key } = await this.verifySignedClaims(text);
    const expiresMs = Math.min(Math.floor((claims.exp ?? 0) * 1_000), Number.MAX_SAFE_INTEGER);
    if (expiresMs <= clock.wallMs()) throw invalidJwtError(expiredReason);
    const user = typeof claims.sub === 'string' ? this.userBySubject.get(claims.sub) : undefined;
    if (user === undefined)
      throw invalidJwtError(`its subject ${quoteClaim(claims.sub)} is not listed in jwt.subjects`);
    const hash = hashToken(text);
    const principal = {
      name: tokenUri(certificateClusterName, user),
      tokenId: hash.slice(0, accessLimits.tokenIdDigits),
      jwt: { expiresMs, isKeyTrusted: () => this.jwks.has(key) },
    };
    const [oldest] = this.principalByTokenHash.keys();
    if (oldest !== undefined && this.principalByTokenHash.size >= verifiedCacheEntriesMax)
      this.principalByTokenHash.delete(oldest);
    this.principalByTokenHash.set(hash, principal);
    return principal;
  }

  private async verifySignedClaims(text: string): Promise<{ claims: Jose.JWTPayload; key: SigningKey }> {
    const { jose, algorithms } = this;
    const { config, clock } = this.options;
    const { alg = '', kid } = jose.decodeProtectedHeader(text);
    if (!algorithms.includes(alg))
      throw invalidJwtError(`it must be signed with ${algorithms.join(' or ')} (jwt.algorithms)`);
    const rules = {
      issuer: config.issuer,
      audience: config.audience,
      algorithms,
      requiredClaims: ['exp', 'sub'],
      clockTolerance: clockSkewSeconds,
      currentDate: new Date(clock.wallMs()),
    };
    // The token may be signed with a key that was added since the last poll.
    this.jwks.refresh(false);
    for (const key of this.jwks.keys) {
      if ((key.algorithm ?? alg) !== alg || (kid !== undefined && (key.id ?? kid) !== kid)) continue;
      try {
        return { claims: (await jose.jwtVerify(text, key.key, rules)).payload, key };
      } catch (error) {
        // Any other error means that this key did not make the signature, or does not suit the algorithm.
        const { JWTClaimValidationFailed, JWTExpired, JWTInvalid } = jose.errors;
        if ([JWTClaimValidationFailed, JWTExpired, JWTInvalid].some((type) => error instanceof type)) throw error;
      }
    }
    throw invalidJwtError('no key in the JWKS file of this node verifies its signature');
  }

  private describeVerifyError(error: unknown): string {
    const { JWTClaimValidationFailed, JWTExpired } = this.jose.errors;
    if (error instanceof JWTExpired) return expiredReason;
    if (!(error instanceof JWTClaimValidationFailed)) return 'it is malformed';
    const { claim, reason, payload } = error;
    if (reason === 'missing') return `it lacks the claim "${claim}"`;
    if (claim === 'iss') return `its issuer ${quoteClaim(payload.iss)} is not the one in jwt.issuer`;
    if (claim === 'aud') return `its audience ${quoteClaim(payload.aud)} is not the one in jwt.audience`;
    if (claim !== 'nbf' || reason === 'invalid') return `its claim "${claim}" is malformed`;
    return `it is not valid for more than ${clockSkewSeconds} s yet; check the clocks of the issuer and this node`;
  }
}

const expiredReason = 'it has expired, by the clock of this node';

function invalidJwtError(reason: string): KvorumError {
  return new KvorumError('DENIED', `the JWT is not valid: ${reason}`, { details: { reason: 'token', isJwt: true } });
}

function quoteClaim(claim: unknown): string {
  return JSON.stringify(claim ?? null).slice(0, shownClaimLengthMax);
}

function hashToken(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}
