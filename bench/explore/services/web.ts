// What the sample services with an HTTP API share: the application, its shutdown, and the scenario's requests.

import Fastify, { type FastifyInstance, type InjectOptions } from 'fastify';
import { ZodError } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import type { Call } from './world.js';

export interface Reply<Body> {
  readonly status: number;
  readonly body: Body;
}

export class HttpError extends Error {
  readonly statusCode: number;

  constructor(statusCode: number, message: string) {
    super(message);
    this.statusCode = statusCode;
  }
}

/** Creates an application whose pino logger formats its lines and then discards them. */
export function createApp(): FastifyInstance {
  const app = Fastify({ logger: { level: 'warn', stream: { write: () => undefined } } });
  app.setErrorHandler((error) => {
    throw error instanceof ZodError ? new HttpError(400, error.message) : error;
  });
  return app;
}

export function closeOnSigterm(app: FastifyInstance, worker: { close(): Promise<unknown> }, kv: Kvorum): void {
  async function shutDown(): Promise<void> {
    await app.close();
    await worker.close();
    await kv.close();
  }
  process.once('SIGTERM', () => void shutDown());
}

/** Sends a request through the load balancer, which retries it after a server error. */
export function send<Body = unknown>(call: Call<FastifyInstance>, request: InjectOptions): Promise<Reply<Body>> {
  return call(async (app) => {
    const response = await app.inject(request);
    if (response.statusCode >= 500) throw new Error(`status ${response.statusCode}: ${response.body}`);
    return { status: response.statusCode, body: response.json<Body>() };
  });
}
