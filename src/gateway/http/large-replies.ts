// Makes the large responses of the HTTP API take turns (`gateway/response-budget.ts`).

import { defaultCallTimeoutMs } from '../../client/internal.js';
import { ResponseReservation, uncountedResponseBytesMax, type ResponseBudget } from '../response-budget.js';
import type { Reply } from './reply.js';
import type { Route } from './route.js';

type Context = Parameters<Route['handle']>[0];

/** Runs the route's handler. If a read has a large response and no turn is free, it runs again in its turn. */
export async function handleInTurn(budget: ResponseBudget, route: Route, context: Context): Promise<Reply> {
  const { request, callOptions } = context;
  const { clock } = budget.env;
  const deadlineMs = clock.nowMs() + (callOptions.timeoutMs ?? defaultCallTimeoutMs);
  let first: Reply | undefined = await route.handle(context);
  if (bodyBytes(first) <= uncountedResponseBytesMax) return first;
  if (route.method !== 'GET' && route.isReadOnly?.(context) !== true) return first;
  const reservation = new ResponseReservation(budget, {
    principal: callOptions.principal,
    deadlineMs,
    signal: request.signal,
    connection: request.remote,
  });
  return reservation.run(async () => {
    const timeoutMs = Math.max(1, Math.ceil(deadlineMs - clock.nowMs()));
    const reply = first ?? (await route.handle({ ...context, callOptions: { ...callOptions, timeoutMs } }));
    first = undefined;
    reservation.resize(bodyBytes(reply));
    return { ...reply, onSent: () => reservation.release() };
  });
}

function bodyBytes({ body = '' }: Reply): number {
  if (typeof body === 'string' || body instanceof Uint8Array) return body.length;
  return body.reduce((sum, { length }) => sum + length, 0);
}
