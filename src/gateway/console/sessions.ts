// Guards a local console that lends the user's credentials. Other accounts on the machine can reach its port, so a
// request needs a session. A page gets one for the secret in the printed URL, which works once because the browser
// keeps URLs in its history.

import { createHash, randomBytes } from 'node:crypto';
import { HttpError } from '../http/problem.js';

/** The oldest session ends when there would be more. */
const sessionsMax = 64;

const randomToken = (): string => randomBytes(24).toString('base64url');
/** Comparing digests does not reveal the secret through timing. */
const sha256 = (text: string): string => createHash('sha256').update(text).digest('base64url');

export class ConsoleSessions {
  /** The secret that opens the next session. */
  secret = randomToken();
  /** A session that never ends, for a program that the owner of this process hands it to. */
  readonly ownerSessionToken = randomToken();
  private sessionHashes: string[] = [];

  /** Returns a new session, and replaces the secret. */
  open(secret: string): string {
    if (sha256(secret) !== sha256(this.secret)) {
      const message = 'this link is not valid or was already used; open the newest link in the terminal';
      throw new HttpError(403, 'DENIED', message);
    }
    this.secret = randomToken();
    const session = randomToken();
    this.sessionHashes = [...this.sessionHashes, sha256(session)].slice(-sessionsMax);
    return session;
  }

  check(session: string | undefined): void {
    if (session !== undefined && [...this.sessionHashes, sha256(this.ownerSessionToken)].includes(sha256(session)))
      return;
    throw new HttpError(403, 'DENIED', 'this tab has no console session; open the newest link in the terminal');
  }
}
