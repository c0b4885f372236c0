// What a client proves itself with over TLS and whom it believes: read from texts or files, checked as a
// whole before it is used, and asked for again while the client runs. What cannot be used must never take the
// place of what could, and no message may show what stands in a key.

import { createReadStream } from 'node:fs';
import { createSecureContext, type SecureContext } from 'node:tls';
import { KvorumError } from '../../base/errors.js';
import { Credentials } from '../../certificates/credentials.js';
import { identityOfUri, uriOf } from '../../certificates/identity.js';
import { decodeText, type NamedText } from '../../certificates/pem.js';
import { subjectNamesOf } from '../../certificates/x509.js';
import { platform } from './platform.js';

/** PEM, or the path of a file with it. */
export interface GivenPem {
  /** What it is called in errors. */
  readonly option: string;
  readonly text: string;
  readonly isPath: boolean;
}

export interface GivenTls {
  readonly ca: GivenPem | undefined;
  readonly cert: GivenPem | undefined;
  readonly key: GivenPem | undefined;
  readonly passphrase: string | undefined;
  readonly servername: string | undefined;
}

/** What a connection is dialed with. */
export interface TlsCredentials {
  readonly context: SecureContext;
  /** Of which the own certificate is; `undefined`: there is none, or it names no cluster. */
  readonly cluster: string | undefined;
  /** The URI in the own certificate, `anonymous` without a certificate; `undefined`: it has no such URI. */
  readonly principal: string | undefined;
  /** For whom every node's certificate must be; `undefined`: for the host that is dialed. */
  readonly servername: string | undefined;
}

const fileBytesMax = 1_048_576;
const anonymous = 'anonymous';
const minVersion = 'TLSv1.2';

/**
 * `earlyMs`: accepts certificates that become valid within this time. Throws `CONFIG`, naming the option or
 * the file, and what is wrong with it.
 */
export async function readCredentials(given: GivenTls, earlyMs = 0): Promise<TlsCredentials> {
  const { passphrase, servername } = given;
  const [ca, certificate, key] = await Promise.all([given.ca, given.cert, given.key].map(textOf));
  if (ca === undefined) {
    const own = certificate ?? key;
    // Those that Node trusts issue no certificates for users of a cluster.
    if (own !== undefined) {
      throw new KvorumError(
        'CONFIG',
        `${own.source} is of no use without the authority it comes from: give ca`,
      );
    }
    return {
      context: createSecureContext({ minVersion }),
      cluster: undefined,
      principal: anonymous,
      servername,
    };
  }
  const credentials = new Credentials({ ca, certificate, key, passphrase }, platform.wallMs(), earlyMs);
  if (certificate !== undefined) credentials.checkUsableAs(['client'], certificate.source);
  const uris = credentials.certificate === undefined ? [] : subjectNamesOf(credentials.certificate).uris;
  const [identity] = uris.flatMap((uri) => identityOfUri(uri) ?? []);
  const principal = certificate === undefined ? anonymous : identity && uriOf(identity);
  try {
    // Bun ignores the trust settings by which `forTls` marks an intermediate CA as a trust anchor.
    const partial = credentials.hasIntermediateAnchor ? { allowPartialTrustChain: true } : {};
    const context = createSecureContext({ ...credentials.forTls(), ...partial, minVersion });
    return { context, cluster: identity?.cluster, principal, servername };
  } catch (cause) {
    const { source } = certificate ?? ca;
    throw new KvorumError('CONFIG', `${source} is not taken by OpenSSL: ${(cause as Error).message}`);
  }
}

async function textOf(given: GivenPem | undefined): Promise<NamedText | undefined> {
  if (given === undefined) return undefined;
  const { option, text, isPath } = given;
  if (!isPath) return { source: option, text };
  const parts: Buffer[] = [];
  let fault = `has more than ${fileBytesMax} bytes, the limit of such a file`;
  try {
    // A stream, since it may be a pipe; `end` is the last byte that is read.
    for await (const part of createReadStream(text, { end: fileBytesMax })) parts.push(part as Buffer);
    const bytes = Buffer.concat(parts);
    if (bytes.length <= fileBytesMax) return { source: text, text: decodeText(bytes) };
  } catch (error) {
    // Its message has the path in it, which may be none.
    const { code } = error as NodeJS.ErrnoException;
    fault = `is no PEM, which has -----BEGIN, and cannot be read as a file: ${code}`;
  }
  const name = mayBeSecret.test(text) ? `what was given, ${text.length} characters,` : text;
  throw new KvorumError('CONFIG', `${option}: ${name} ${fault}`);
}

/** A key that lost its first and last line looks like this, and a path hardly ever. */
const mayBeSecret = /\n|^[\w+/=-]{40,}$/;

const askAgainMs = 60_000;
/**
 * After a handshake that failed, or a connection that was lost: what there is may not be trusted any more.
 */
const askAgainSoonMs = 1_000;
/** How long a connection waits for an answer before it is dialed with what there is. */
const patienceMs = 1_000;
/** … where a connection was only lost, which mostly has other reasons: whoever leads now is to be found. */
const shortPatienceMs = 50;

/** The credentials of one client, renewed where somebody can be asked for new ones. */
export class CredentialSource {
  readonly #ask: (() => Promise<TlsCredentials>) | undefined;
  readonly #nowMs: () => number;
  #credentials: TlsCredentials;
  #askedAtMs: number;
  /** The number of the last question: only its answer counts. */
  #asked = 0;
  #isAsking = false;
  #hasFailed = false;
  #wasLost = false;
  /** Somebody was asked because what there was seemed to hold no more, and nothing has worked since. */
  #isSecondTry = false;
  /** Ends with the answer, or when it was waited for long enough. */
  #waiting: Promise<void> | undefined;
  #warning = '';

  /** `ask`: rejects with what is wrong. `undefined`: they stay what they are. */
  constructor(
    credentials: TlsCredentials,
    ask: (() => Promise<TlsCredentials>) | undefined,
    nowMs = platform.nowMs,
  ) {
    this.#credentials = credentials;
    this.#ask = ask;
    this.#nowMs = nowMs;
    this.#askedAtMs = nowMs();
  }

  get principal(): string | undefined {
    return this.#credentials.principal;
  }

  /** What to dial with now. Never rejects. */
  async current(): Promise<TlsCredentials> {
    const passedMs = this.#nowMs() - this.#askedAtMs;
    const isDue = passedMs >= askAgainMs;
    const isDoubtful = (this.#hasFailed || this.#wasLost) && !this.#isAsking && passedMs >= askAgainSoonMs;
    if (this.#ask !== undefined && (isDoubtful || isDue)) {
      const waitMs = isDue || this.#hasFailed ? patienceMs : shortPatienceMs;
      this.#waiting = this.#renew(this.#ask, waitMs);
    }
    await this.#waiting;
    return this.#credentials;
  }

  /** A node had taken what it was shown, and the connection is gone: it may be that it would not any more. */
  lost(): void {
    this.#wasLost = true;
    this.#isSecondTry = false;
  }

  /**
   * A handshake failed, or the node refused what it was shown. Returns whether the next connection may come
   * with something else.
   */
  failed(used: TlsCredentials): boolean {
    this.#hasFailed = true;
    return this.#ask !== undefined && (used !== this.#credentials || !this.#isSecondTry);
  }

  #renew(ask: () => Promise<TlsCredentials>, waitMs: number): Promise<void> {
    const number = ++this.#asked;
    this.#askedAtMs = this.#nowMs();
    this.#isAsking = true;
    const isSecondTry = this.#hasFailed || this.#wasLost;
    this.#hasFailed = false;
    this.#wasLost = false;
    return new Promise((resolve) => {
      const patience = platform.setTimeout(resolve, waitMs).unref();
      const end = (credentials: TlsCredentials | Error): void => {
        platform.clearTimeout(patience);
        if (number === this.#asked) {
          this.#isSecondTry = isSecondTry;
          this.#take(credentials);
        }
        resolve();
      };
      ask().then(end, end);
    });
  }

  #take(answer: TlsCredentials | Error): void {
    this.#isAsking = false;
    if (answer instanceof Error) {
      this.#warn(answer.message);
      return;
    }
    this.#credentials = answer;
    this.#warning = '';
  }

  /** Once for each reason. */
  #warn(reason: string): void {
    if (reason === this.#warning) return;
    this.#warning = reason;
    platform.warn(`the credentials for TLS were not renewed, and the old ones stay in use: ${reason}`);
  }
}
