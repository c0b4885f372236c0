// An account service on Fastify. It signs users up, mails a welcome from an event log, and keeps sessions with signed
// access tokens, rotating refresh tokens and an audit trail. The signing key comes from a secret manager.

import assert from 'node:assert/strict';
import { createHmac, scryptSync } from 'node:crypto';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import { log } from '../../../src/kit/index.js';
import type { ExploreWorld } from '../../../src/testing/index.js';
import { selectBug } from './support.js';
import { closeOnSigterm, createApp, HttpError, send } from './web.js';
import type { Service } from './world.js';

const bugs = [
  {
    id: 'duplicate-signup',
    description: 'The check that an address is free and the creation of its account are separate steps.',
    source: 'https://github.com/UWFlow/rmc/pull/144',
  },
  {
    id: 'mail-not-awaited',
    description: 'A request sends a mail without awaiting it or handling its rejection.',
    source: 'https://github.com/parse-community/parse-server/issues/10636',
  },
  {
    id: 'mail-without-key',
    description: 'A job sends a mail without an idempotency key, so its retry sends another one.',
    source: 'https://github.com/Devlaner/devlane/issues/374',
  },
  {
    id: 'mail-error-swallowed',
    description: 'A job catches the error of the mail provider, so the queue never retries it.',
    source: 'https://github.com/watt-mind/coach/pull/416',
  },
  {
    id: 'session-cached-per-process',
    description: 'Each process caches sessions for 15 s, and a logout clears only the cache of its own process.',
    source: 'https://github.com/BuilderIO/agent-native/pull/4302',
  },
  {
    id: 'session-resurrected',
    description: 'A request that is in flight during a logout saves the deleted session again.',
    source: 'https://github.com/expressjs/session/issues/632',
  },
  {
    id: 'no-clock-leeway',
    description: 'A server whose clock is behind refuses a new token, because it was issued in the future.',
    source: 'https://github.com/tymondesigns/jwt-auth/issues/1053',
  },
  {
    id: 'refresh-not-repeatable',
    description: 'A client that misses the response to a refresh is left with a token that is no longer valid.',
    source: 'https://github.com/advplyr/audiobookshelf/issues/5281',
  },
  {
    id: 'rejection-cached',
    description: 'A cache keeps a rejected promise, so one failed request fails all later ones.',
    source: 'https://github.com/CleverCloud/clever-client.js/issues/226',
  },
  {
    id: 'buffer-not-flushed',
    description: 'Acknowledged events wait in memory for a timer, and a shutdown does not flush them.',
    source: 'https://github.com/betterlytics/betterlytics/pull/1037',
  },
] as const;

type BugId = (typeof bugs)[number]['id'];

interface Partners {
  readonly mail: { send(to: string, subject: string, idempotencyKey?: string): Promise<void> };
  readonly secrets: { read(name: string): Promise<string> };
}

interface TokenPair {
  readonly access: string;
  readonly refresh: string;
}

const Credentials = z.object({ email: z.email(), password: z.string().min(8) });
const SignUp = Credentials.extend({ id: z.string() });
const User = z.object({ email: z.email(), passwordHash: z.string() });
const Session = z.object({ userId: z.string(), generation: z.int(), lastSeenMs: z.number() });
const Claims = z.object({ use: z.string(), sessionId: z.string(), generation: z.int(), issuedAt: z.int() });

const lifetimeSecondsByUse = { access: 900, refresh: 30 * 86_400 };
const sessionCacheMs = 15_000;
const auditFlushMs = 5_000;

const nowSeconds = () => Math.floor(Date.now() / 1_000);

/** The cost is far too low for production, so that hashing does not dominate the benchmark. */
const hashPassword = (password: string, salt: string) => scryptSync(password, salt, 32, { N: 16 }).toString('hex');

function createTokens(secrets: Partners['secrets'], bug: BugId | undefined) {
  const leewaySeconds = bug === 'no-clock-leeway' ? 0 : 60;
  let signingKey: Promise<string> | undefined;

  async function signatureOf(payload: string): Promise<string> {
    signingKey ??= secrets.read('signing-key').catch((error: unknown) => {
      if (bug !== 'rejection-cached') signingKey = undefined;
      throw error;
    });
    const key = await signingKey;
    return createHmac('sha256', key).update(payload).digest('base64url');
  }

  async function sign(claims: z.infer<typeof Claims>): Promise<string> {
    const payload = Buffer.from(JSON.stringify(claims)).toString('base64url');
    return `${payload}.${await signatureOf(payload)}`;
  }

  return {
    async issue(sessionId: string, generation: number): Promise<TokenPair> {
      const claims = { sessionId, generation, issuedAt: nowSeconds() };
      return { access: await sign({ ...claims, use: 'access' }), refresh: await sign({ ...claims, use: 'refresh' }) };
    },
    async verify(request: FastifyRequest, use: keyof TokenPair): Promise<z.infer<typeof Claims>> {
      const [payload = '', signature] = (request.headers.authorization ?? '').replace('Bearer ', '').split('.');
      if (signature !== (await signatureOf(payload))) throw new HttpError(401, 'wrong signature');
      const claims = Claims.parse(JSON.parse(Buffer.from(payload, 'base64url').toString()));
      const ageSeconds = nowSeconds() - claims.issuedAt;
      if (ageSeconds < -leewaySeconds) throw new HttpError(401, 'the token was issued in the future');
      if (claims.use !== use || ageSeconds > lifetimeSecondsByUse[use]) throw new HttpError(401, 'invalid token');
      return claims;
    },
  };
}

function addSignUp(app: FastifyInstance, kv: Kvorum, { mail }: Partners, bug: BugId | undefined): void {
  const users = kv.collection('users/', User);
  const events = log(kv, 'events/', { SignedUp: z.object({ email: z.email() }) });

  const mailer = events.on('welcome', {
    async SignedUp({ data }, { id }) {
      if (bug === 'mail-not-awaited') return;
      try {
        await mail.send(data.email, 'Welcome', bug === 'mail-without-key' ? undefined : id);
      } catch (error) {
        if (bug !== 'mail-error-swallowed') throw error;
        app.log.error(error);
      }
    },
  });
  mailer.on('error', (error) => app.log.warn(error));
  closeOnSigterm(app, mailer, kv);

  app.post('/users', async (request, reply) => {
    const { id, email, password } = SignUp.parse(request.body);
    const isNew = await kv.transact(async (tx) => {
      const owner = await (bug === 'duplicate-signup' ? kv.get(`emails/${email}`) : tx.get(`emails/${email}`));
      if (owner?.text() === id) return false;
      if (owner !== undefined || (await users.in(tx).get(id)) !== undefined) throw new HttpError(409, 'already taken');
      tx.put(`emails/${email}`, id);
      users.in(tx).put(id, { email, passwordHash: hashPassword(password, id) });
      await events.in(tx).append(id, [{ type: 'SignedUp', data: { email } }], { expected: 0 });
      return true;
    });
    if (isNew && bug === 'mail-not-awaited') void mail.send(email, 'Welcome', id);
    return reply.code(201).send({ id });
  });
}

function createAudit(app: FastifyInstance, kv: Kvorum, bug: BugId | undefined): (line: string) => Promise<void> {
  const write = (lines: string[]) => kv.batch(lines.map((value) => ({ put: `audit/${crypto.randomUUID()}`, value })));
  if (bug !== 'buffer-not-flushed') return async (line) => void (await write([line]));

  const buffer: string[] = [];
  const timer = setInterval(() => {
    const lines = buffer.splice(0);
    if (lines.length > 0) write(lines).catch(() => buffer.push(...lines));
  }, auditFlushMs);
  app.addHook('onClose', () => clearInterval(timer));
  return (line) => Promise.resolve(void buffer.push(line));
}

function addSessions(app: FastifyInstance, kv: Kvorum, { secrets }: Partners, bug: BugId | undefined): void {
  const users = kv.collection('users/', User);
  const sessions = kv.collection('sessions/', Session);
  const tokens = createTokens(secrets, bug);
  const audit = createAudit(app, kv, bug);
  const cache = new Map<string, { userId: string; untilMs: number }>();

  /** Returns the user of a session, and records that the session is in use. */
  async function touch(sessionId: string): Promise<string> {
    const cached = cache.get(sessionId);
    if (cached !== undefined && cached.untilMs > Date.now()) return cached.userId;
    const session = (await sessions.get(sessionId))?.value;
    if (session === undefined) throw new HttpError(401, 'logged out');
    const lastSeenMs = Date.now();
    if (bug === 'session-resurrected') await sessions.put(sessionId, { ...session, lastSeenMs });
    else await sessions.update(sessionId, (entry) => entry && { ...entry.value, lastSeenMs });
    if (bug === 'session-cached-per-process') {
      cache.set(sessionId, { userId: session.userId, untilMs: lastSeenMs + sessionCacheMs });
    }
    return session.userId;
  }

  app.post('/login', async (request) => {
    const { email, password } = Credentials.parse(request.body);
    const userId = (await kv.get(`emails/${email}`))?.text();
    const user = userId === undefined ? undefined : await users.get(userId);
    if (user === undefined || user.value.passwordHash !== hashPassword(password, user.id)) {
      throw new HttpError(401, 'wrong address or password');
    }
    const sessionId = crypto.randomUUID();
    await sessions.put(sessionId, { userId: user.id, generation: 1, lastSeenMs: Date.now() });
    await audit(`login ${email}`);
    return tokens.issue(sessionId, 1);
  });

  app.get('/me', async (request) => {
    const { sessionId } = await tokens.verify(request, 'access');
    return { email: (await users.get(await touch(sessionId)))?.value.email };
  });

  app.post('/refresh', async (request) => {
    const { sessionId, generation } = await tokens.verify(request, 'refresh');
    await kv.transact(async (tx) => {
      const session = (await sessions.in(tx).get(sessionId))?.value;
      if (session?.generation === generation + 1 && bug !== 'refresh-not-repeatable') return;
      if (session?.generation !== generation) throw new HttpError(401, 'the refresh token is used up');
      sessions.in(tx).put(sessionId, { ...session, generation: generation + 1 });
    });
    return tokens.issue(sessionId, generation + 1);
  });

  app.post('/logout', async (request) => {
    const { sessionId } = await tokens.verify(request, 'access');
    await sessions.delete(sessionId);
    cache.delete(sessionId);
    return {};
  });
}

async function signUpAndLogOut(world: ExploreWorld, bug: BugId | undefined): Promise<void> {
  const recipientsByKey = new Map<string, string>();
  const partners: Partners = {
    mail: world.partner('mail', {
      send: (to: string, _subject: string, key: string = crypto.randomUUID()) => void recipientsByKey.set(key, to),
    }),
    secrets: world.partner('secrets', { read: (name: string) => `value of ${name}` }),
  };
  const call = world.service('accounts', (kv) => {
    const app = createApp();
    addSignUp(app, kv, partners, bug);
    addSessions(app, kv, partners, bug);
    return app;
  });
  const ada = { email: 'ada@example.com', password: 'correct horse' };
  const signUp = (id: string) => send(call, { method: 'POST', url: '/users', body: { ...ada, id } });
  const sendWith = (token: string, method: 'GET' | 'POST', url: string) =>
    send<TokenPair>(call, { method, url, headers: { authorization: `Bearer ${token}` } });

  const signUps = await Promise.all([signUp('u1'), signUp('u2')]);
  assert.deepEqual(signUps.map(({ status }) => status).sort(), [201, 409]);
  const login = await send<TokenPair>(call, { method: 'POST', url: '/login', body: ada });
  assert.deepEqual((await sendWith(login.body.access, 'GET', '/me')).body, { email: ada.email });
  const refresh = await sendWith(login.body.refresh, 'POST', '/refresh');
  assert.equal(refresh.status, 200, 'the refresh fails');
  const { access } = refresh.body;
  const [, logout] = await Promise.all([sendWith(access, 'GET', '/me'), sendWith(access, 'POST', '/logout')]);
  assert.equal(logout.status, 200, 'the logout fails');
  assert.equal((await sendWith(access, 'GET', '/me')).status, 401, 'the session outlives its logout');

  await world.settle();
  assert.equal(await world.kv.count({ prefix: 'users/' }), 1);
  assert.deepEqual([...recipientsByKey.values()], [ada.email]);
  assert.notEqual(await world.kv.count({ prefix: 'audit/' }), 0, 'the login is not in the audit trail');
}

export const accounts: Service = {
  name: 'accounts',
  bugs,
  scenario: (bugId) => (world) => signUpAndLogOut(world, selectBug(bugs, bugId)),
};
