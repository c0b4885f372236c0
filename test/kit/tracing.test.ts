// Trace propagation through events, tasks and sagas, with the OpenTelemetry example and the real SDK.

import { context, SpanKind, SpanStatusCode } from '@opentelemetry/api';
import { BasicTracerProvider, InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-base';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { KvorumError, type Kvorum } from '../../src/client/index.js';
import { parseTraceContext } from '../../src/kit/common/trace-context.js';
import { Fatal, log, setTracer, task } from '../../src/kit/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { contextManager } from '../context-manager.js';

const { instrumentKvorum } = await import(
  new URL('../../examples/opentelemetry/instrumentation.js', import.meta.url).href
);
const exporter = new InMemorySpanExporter();
const tracer = new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).getTracer('test');
const ignore = () => undefined;

let cluster: TestCluster;
let kv: Kvorum;
let stop: () => void;

beforeEach(async () => {
  cluster = await testCluster({ nodes: 1 });
  kv = cluster.client();
  context.setGlobalContextManager(contextManager());
  stop = instrumentKvorum(tracer);
  exporter.reset();
});
afterEach(async () => {
  stop();
  await cluster.close();
  context.disable();
  vi.restoreAllMocks();
});

const spans = (pattern = /./) => exporter.getFinishedSpans().filter(({ name }) => pattern.test(name));
const traceIdsOf = (pattern?: RegExp) => spans(pattern).map((span) => span.spanContext().traceId);
const eventsOf = (client: Kvorum) => log(client, 'orders/', { Placed: z.int() });
const queueOf = (client: Kvorum, prefix: string) => task(client, prefix, { input: z.int(), backoffMs: 10 });

/** Returns the id of the request's trace. */
const request = (fn: () => Promise<unknown>) =>
  tracer.startActiveSpan('request', { root: true }, async (span) => {
    await fn();
    span.end();
    return span.spanContext().traceId;
  });

test('one checkout is one trace, although its worker is killed', async () => {
  let payments = 0;
  const work = (client: Kvorum) =>
    queueOf(client, 'checkouts/')
      .work(
        async (_, { step, children }) => {
          await step('reserve', { run: ignore, confirm: ignore });
          await step('pay', {
            async run() {
              if (++payments === 1) await new Promise(ignore);
              if (payments === 2) throw new Error('the bank is busy');
            },
          });
          await children('ship', queueOf(client, 'parcels/'), [1, 2]);
        },
        { ttlMs: 2_000 },
      )
      .on('error', ignore);
  work(cluster.client({ name: 'doomed' }));
  queueOf(kv, 'parcels/').work(ignore);
  const checkouts = queueOf(kv, 'checkouts/');
  await eventsOf(kv).on('checkout', {
    Placed: async ({ data }, { tx }) => void (await checkouts.in(tx).start(data, { id: '7' })),
  }).started;
  await eventsOf(kv).follow('sold', { Placed: (_, { tx }) => tx.increment('sold') }).started;

  const traceId = await request(() => eventsOf(kv).append('7', [{ type: 'Placed', data: 1 }], { expected: 0 }));
  await cluster.waitFor(() => payments === 1);
  cluster.kill('doomed');
  work(kv);
  await checkouts.handle('7').result();
  await cluster.waitFor(() => spans(/^process checkouts/).length === 3);

  expect(new Set(traceIdsOf())).toEqual(new Set([traceId]));
  expect(spans(/^(step|confirm)/).map(({ name, status }) => [name, status.code === SpanStatusCode.ERROR])).toEqual([
    ['step reserve', false],
    ['step pay', true],
    ['step pay', false],
    ['confirm reserve', false],
  ]);
  expect(spans(/^process parcels/)).toHaveLength(2);
  const { spanId } = spans(/^create orders/)[0].spanContext();
  const consumer = {
    kind: SpanKind.CONSUMER,
    parentSpanContext: { spanId },
    attributes: { 'messaging.operation.type': 'process' },
  };
  expect(spans(/^process orders/)).toMatchObject([consumer, consumer]);
  expect((await checkouts.handle('7').status())?.traceparent).toContain(traceId);
});

test('a compensation, a repeated start and the retry of a dead letter stay in the first trace', async () => {
  const queue = queueOf(kv, 'sagas/');
  const traceId = await request(() => queue.start(1, { id: 'a' }));
  await request(() => queue.start(1, { id: 'a' }));
  let runs = 0;
  const run = () => (++runs === 1 ? Promise.reject(new Fatal('declined')) : undefined);
  queue.work((_, { step }) => step('pay', { run, undo: ignore })).on('error', ignore);
  await expect(queue.handle('a').result()).rejects.toThrow('declined');
  await queue.handle('a').retry();
  await cluster.waitFor(() => spans(/^process/).length === 2);
  expect(traceIdsOf(/^(step|undo)/)).toEqual([traceId, traceId, traceId]);
  expect(spans(/^process/).map(({ attributes }) => attributes['error.type'])).toEqual(['Fatal', undefined]);
});

test("a failed span has the error's code and reason, but not its message", async () => {
  const queue = queueOf(kv, 'failing/');
  const error = new KvorumError('CONFLICT', 'ada@example.com is taken', { details: { reason: 'duplicate' } });
  queue.work(() => Promise.reject(error)).on('error', ignore);
  await request(() => queue.start(1));
  await cluster.waitFor(() => spans(/^process/).length > 0);
  const { attributes, status, events } = spans(/^process/)[0];
  expect(attributes).toMatchObject({ 'error.type': 'CONFLICT', 'kvorum.reason': 'duplicate' });
  expect(JSON.stringify([attributes, status, events])).not.toContain('ada@');
});

test('a rebuild and a batch link to the traces of their events', async () => {
  const events = eventsOf(kv);
  const publish = () => request(() => events.publish({ type: 'Placed', data: 1 }));
  const traceIds = [await publish(), await publish()];
  events.follow('search', { Placed: ignore }, { flush: ignore });
  events.on('mail', { Placed: ignore });
  await cluster.waitFor(() => spans(/^(process|flush)/).length === 5);
  expect(new Set([...traceIds, ...traceIdsOf(/^(process|flush)/)]).size).toBe(7);
  for (const pattern of [/^process .*search/, /^process .*mail/, /^flush/])
    expect(
      spans(pattern)
        .flatMap(({ links }) => links.map((link) => link.context.traceId))
        .sort(),
    ).toEqual(traceIds.sort());
});

test('without a working tracer, records hold no context and handlers run once', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(ignore);
  const fail = () => expect.fail('broken');
  const queue = queueOf(kv, 'plain/');
  let runs = 0;
  queue.work(() => ++runs);
  const tracers = [undefined, fail, () => ({ context: { traceparent: 'invalid' }, run: fail, end: ignore })];
  for (const [at, given] of tracers.entries()) {
    setTracer(given);
    await eventsOf(kv).publish({ type: 'Placed', data: 1 });
    expect(await (await queue.start(1)).result()).toBe(at + 1);
    expect(warn).toHaveBeenCalledTimes(at);
  }
  expect((await kv.range().all()).filter((entry) => entry.text().includes('trace'))).toEqual([]);
});

test('a context is validated and bounded, and holds no baggage', () => {
  const ids = `-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;
  const traceparent = `00${ids}`;
  expect(parseTraceContext({ traceparent, tracestate: 'a=1, b@c=2', baggage: 'user=ada' })).toEqual({
    traceparent,
    tracestate: 'a=1, b@c=2',
  });
  for (const tracestate of [`a=${'x'.repeat(511)}`, 'a=1\n', 'a', 7])
    expect(parseTraceContext({ traceparent: `01${ids}-more`, tracestate })).toEqual({ traceparent });
  const invalid = [
    `ff${ids}`,
    `${traceparent}-1`,
    `${traceparent}\n`,
    traceparent.toUpperCase(),
    traceparent.replaceAll('b', '0'),
    [traceparent],
  ];
  for (const given of invalid) expect(parseTraceContext({ traceparent: given })).toBeUndefined();
});
