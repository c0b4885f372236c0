// The child process of access.ts: many HTTP or etcd clients log in at once, each on its own connection.

import { Agent, request, type IncomingMessage } from 'node:http';
import { connect } from 'node:http2';
import { encodeFrame } from '../src/gateway/etcd/grpc/framing.js';
import { aWhile } from '../test/waiting.js';

export interface LoginOptions {
  readonly protocol: 'http' | 'etcd';
  readonly address: string;
  readonly user: string;
  readonly password: string;
  readonly count: number;
}

export interface LoginStats {
  /** From the first attempt to the last response. */
  readonly seconds: number;
  readonly retries: number;
  readonly failed: number;
}

const { protocol, address, user, password, count } = JSON.parse(process.argv[2] ?? '') as LoginOptions;
const attemptsMax = 150;
let retries = 0;

/** `undefined` if the connection fails, as it does when the node evicts it. */
function attempt(agent: Agent): Promise<IncomingMessage | undefined> {
  return new Promise((resolve) => {
    const options = { method: 'POST', agent, headers: { 'content-type': 'application/json' } };
    request(`http://${address}/v1/login`, options, (response) => resolve(response.resume()))
      .on('error', () => resolve(undefined))
      .end(JSON.stringify({ user, password }));
  });
}

/** Like etcd's clients, it does not retry. */
function logInOverGrpc(): Promise<boolean> {
  return new Promise((resolve) => {
    const session = connect(`http://${address}`).on('error', () => resolve(false));
    const path = '/etcdserverpb.Auth/Authenticate';
    session
      .request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' })
      .on('trailers', (trailers: Record<string, unknown>) => resolve(trailers['grpc-status'] === '0'))
      .on('error', () => undefined)
      .on('close', () => {
        session.destroy();
        resolve(false);
      })
      .resume()
      .end(encodeFrame('AuthenticateRequest', { name: user, password }));
  });
}

async function logInOverHttp(): Promise<boolean> {
  const agent = new Agent({ keepAlive: true });
  try {
    for (let attempts = 0; attempts < attemptsMax; attempts++, retries++) {
      const { statusCode = 503, headers } = (await attempt(agent)) ?? {};
      if (statusCode < 429) return statusCode === 200;
      await aWhile(1_000 * Number(headers?.['retry-after'] ?? 1));
    }
    return false;
  } finally {
    agent.destroy();
  }
}

async function logInAll(): Promise<void> {
  const startedMs = performance.now();
  const results = await Promise.all(Array.from({ length: count }, protocol === 'etcd' ? logInOverGrpc : logInOverHttp));
  const seconds = (performance.now() - startedMs) / 1_000;
  process.send?.({
    seconds,
    retries,
    failed: results.filter((isDone) => !isDone).length,
  } satisfies LoginStats);
}

process.once('message', () => void logInAll());
process.once('disconnect', () => process.exit());
process.send?.('ready');
