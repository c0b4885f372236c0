// The client's TLS certificate, key and trusted CAs: read from strings or files, validated together, and
// reloaded while the client runs. Invalid credentials never replace valid ones, and no message may reveal key
// material.

import type { X509Certificate } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { createSecureContext, type SecureContext } from 'node:tls';
import { KvorumError } from '../../base/errors.js';
import { Credentials } from '../../certificates/credentials.js';
import { parseIdentityUri, identityUri } from '../../certificates/identity.js';
import { decodePemText, type TextWithSource } from '../../certificates/pem.js';
import { parseCommonName, parseSubjectNames } from '../../certificates/x509.js';
import { platform } from './platform.js';

/** PEM, or the path of a file with it. */
export interface PemInput {
  /** The option's name, for errors. */
  readonly optionName: string;
  readonly text: string;
  readonly isPath: boolean;
}

export interface TlsInput {
  readonly ca: PemInput | undefined;
  readonly cert: PemInput | undefined;
  readonly key: PemInput | undefined;
  readonly passphrase: string | undefined;
  readonly servername: string | undefined;
}

/** The credentials for dialing a connection. */
export interface TlsCredentials {
  readonly context: SecureContext;
  /**
   * The cluster named in the client's certificate; `undefined` if there is no certificate or it names none.
   */
  readonly clusterName: string | undefined;
  /**
   * The URI in the client's certificate; `anonymous` without a certificate, `undefined` if it has no such
   * URI.
   */
  readonly principal: string | undefined;
  /** The principal or, without one, the names that a node can map to a user. */
  readonly holder: string;
  /** The name that every node's certificate must match; `undefined`: the dialed host. */
  readonly servername: string | undefined;
}

const fileBytesMax = 1_048_576;
const anonymousPrincipal = 'anonymous';
const tlsVersionMin = 'TLSv1.2';

/**
 * `earlyMs`: accepts certificates that become valid within this time. Throws `CONFIG`, naming the option or
 * the file, and what is wrong with it.
 */
export async function readCredentials(given: TlsInput, earlyMs = 0): Promise<TlsCredentials> {
  const { passphrase, servername } = given;
  const [ca, certificate, key] = await Promise.all(
    [given.ca, given.cert, given.key].map(async (input) => input && readPem(input)),
  );
  if (ca === undefined) {
    const own = certificate ?? key;
    // The CAs that Node trusts by default do not issue client certificates for a cluster.
    if (own !== undefined) {
      throw new KvorumError('CONFIG', `${own.source} cannot be used without the CA that issued it; set ca`);
    }
    return {
      context: createSecureContext({ minVersion: tlsVersionMin }),
      clusterName: undefined,
      principal: anonymousPrincipal,
      holder: anonymousPrincipal,
      servername,
    };
  }
  const credentials = new Credentials({ ca, certificate, key, passphrase }, platform.wallMs(), earlyMs);
  if (certificate !== undefined) credentials.checkUsableAs(['client'], certificate.source);
  const uris = credentials.certificate === undefined ? [] : parseSubjectNames(credentials.certificate).uris;
  const [identity] = uris.flatMap((uri) => parseIdentityUri(uri) ?? []);
  const principal = certificate === undefined ? anonymousPrincipal : identity && identityUri(identity);
  const holder = principal ?? listNames(credentials.certificate);
  try {
    // Bun ignores the trust settings by which `toTlsMaterial` marks an intermediate CA as a trust anchor.
    const partial = credentials.hasIntermediateAnchor ? { allowPartialTrustChain: true } : {};
    const context = createSecureContext({ ...credentials.toTlsMaterial(), ...partial, minVersion: tlsVersionMin });
    return { context, clusterName: identity?.cluster, principal, holder, servername };
  } catch (cause) {
    const { source } = certificate ?? ca;
    throw new KvorumError('CONFIG', `${source} was rejected by OpenSSL: ${(cause as Error).message}`);
  }
}

function listNames(certificate: X509Certificate | undefined): string {
  if (certificate === undefined) return anonymousPrincipal;
  return [`CN=${parseCommonName(certificate) ?? ''}`, ...parseSubjectNames(certificate).hosts.toSorted()].join(', ');
}

/** Throws `CONFIG` if a file cannot be read. */
export async function readPem({ optionName, text, isPath }: PemInput): Promise<TextWithSource> {
  if (!isPath) return { source: optionName, text };
  const parts: Buffer[] = [];
  let fault = `has more than ${fileBytesMax} bytes, the limit for a PEM file`;
  try {
    // A stream, since it may be a pipe; `end` is the last byte that is read.
    for await (const part of createReadStream(text, { end: fileBytesMax })) parts.push(part as Buffer);
    const bytes = Buffer.concat(parts);
    if (bytes.length <= fileBytesMax) return { source: text, text: decodePemText(bytes) };
  } catch (error) {
    // The error's message contains the path, which may actually be a secret.
    const { code } = error as NodeJS.ErrnoException;
    fault = `is not PEM text (no -----BEGIN line) and cannot be read as a file: ${code}`;
  }
  const name = possibleSecretPattern.test(text) ? `the given value (${text.length} characters)` : text;
  throw new KvorumError('CONFIG', `${optionName}: ${name} ${fault}`);
}

/** Matches text that may be a private key without its BEGIN and END lines. A path hardly ever matches. */
const possibleSecretPattern = /\n|^[\w+/=-]{40,}$/;

const reloadIntervalMs = 60_000;
/**
 * The reload interval after a failed handshake or lost connection, when the credentials may no longer be
 * trusted.
 */
const reloadAfterFailureMs = 1_000;
/** How long a dial waits for a reload before it uses the current credentials. */
const reloadWaitMs = 1_000;
/**
 * How long a dial waits for a reload after a lost connection. The wait is short because the credentials are
 * rarely the cause, and finding the new leader is urgent.
 */
const reloadWaitAfterDisconnectMs = 50;

/** The credentials of one client, reloaded if a loader is given. */
export class CredentialSource {
  readonly #load: (() => Promise<TlsCredentials>) | undefined;
  readonly #nowMs: () => number;
  #credentials: TlsCredentials;
  #loadedAtMs: number;
  /** The number of the latest reload; only its result counts. */
  #loadCount = 0;
  #isLoading = false;
  #hasHandshakeFailed = false;
  #wasConnectionLost = false;
  /** The credentials were reloaded after a failure, and no connection has succeeded since. */
  #isRetryAfterReload = false;
  /** Resolves when the reload finishes or the wait for it times out. */
  #reloadWait: Promise<void> | undefined;
  #lastWarning = '';

  /** `load` loads new credentials or rejects with the reason. If it is `undefined`, they never change. */
  constructor(credentials: TlsCredentials, load: (() => Promise<TlsCredentials>) | undefined, nowMs = platform.nowMs) {
    this.#credentials = credentials;
    this.#load = load;
    this.#nowMs = nowMs;
    this.#loadedAtMs = nowMs();
  }

  get principal(): string | undefined {
    return this.#credentials.principal;
  }

  /** The credentials to dial with now. Never rejects. */
  async current(): Promise<TlsCredentials> {
    const passedMs = this.#nowMs() - this.#loadedAtMs;
    const isDue = passedMs >= reloadIntervalMs;
    const isDoubtful =
      (this.#hasHandshakeFailed || this.#wasConnectionLost) && !this.#isLoading && passedMs >= reloadAfterFailureMs;
    if (this.#load !== undefined && (isDoubtful || isDue)) {
      const waitMs = isDue || this.#hasHandshakeFailed ? reloadWaitMs : reloadWaitAfterDisconnectMs;
      this.#reloadWait = this.#reload(this.#load, waitMs);
    }
    await this.#reloadWait;
    return this.#credentials;
  }

  /** A reload would give the same credentials now, so a rejection of them is reported without waiting for one. */
  markFresh(): void {
    this.#isRetryAfterReload = true;
  }

  /** An established connection was lost, possibly because the node no longer accepts the credentials. */
  onConnectionLost(): void {
    this.#wasConnectionLost = true;
    this.#isRetryAfterReload = false;
  }

  /**
   * The handshake failed or the node rejected the credentials. Returns whether the next connection may use
   * different ones.
   */
  onHandshakeFailed(used: TlsCredentials): boolean {
    this.#hasHandshakeFailed = true;
    return this.#load !== undefined && (used !== this.#credentials || !this.#isRetryAfterReload);
  }

  #reload(load: () => Promise<TlsCredentials>, waitMs: number): Promise<void> {
    const number = ++this.#loadCount;
    this.#loadedAtMs = this.#nowMs();
    this.#isLoading = true;
    const isRetryAfterReload = this.#hasHandshakeFailed || this.#wasConnectionLost;
    this.#hasHandshakeFailed = false;
    this.#wasConnectionLost = false;
    return new Promise((resolve) => {
      const timer = platform.setTimeout(resolve, waitMs).unref();
      const end = (credentials: TlsCredentials | Error): void => {
        platform.clearTimeout(timer);
        if (number === this.#loadCount) {
          this.#isRetryAfterReload = isRetryAfterReload;
          this.#applyReloadResult(credentials);
        }
        resolve();
      };
      load().then(end, end);
    });
  }

  #applyReloadResult(result: TlsCredentials | Error): void {
    this.#isLoading = false;
    if (result instanceof Error) {
      this.#warn(result.message);
      return;
    }
    this.#credentials = result;
    this.#lastWarning = '';
  }

  /** Warns once per reason. */
  #warn(reason: string): void {
    if (reason === this.#lastWarning) return;
    this.#lastWarning = reason;
    platform.warn(`the credentials for TLS were not renewed, and the old ones stay in use: ${reason}`);
  }
}
