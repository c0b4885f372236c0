// The tracing channel `kvorum.request`, and the OpenTelemetry example that subscribes to it.

import { AsyncLocalStorage } from 'node:async_hooks';
import { tracingChannel } from 'node:diagnostics_channel';
import { inspect } from 'node:util';
import { context, SpanKind, SpanStatusCode, type Tracer } from '@opentelemetry/api';
import { BasicTracerProvider, InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-base';
import { expect, onTestFinished, test, vi } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import { withCallContext } from '../../src/client/calls/call-errors.js';
import type { RequestTrace } from '../../src/client/index.js';
import { isTraced, traceRequest } from '../../src/client/calls/tracing.js';
import { contextManager } from '../context-manager.js';
import { withNode } from '../kit/log-fixture.js';

const channel = tracingChannel<string, RequestTrace>('kvorum.request');

function record(): { events: string[]; traces: RequestTrace[] } {
  const events: string[] = [];
  const traces: RequestTrace[] = [];
  const on = (name: string) => (trace: RequestTrace) => {
    events.push(name);
    if (!traces.includes(trace)) traces.push(trace);
  };
  const [start, end, error] = [on('start'), on('end'), on('error')];
  const subscribers = { start, end, error, asyncStart: on('asyncStart'), asyncEnd: on('asyncEnd') };
  channel.subscribe(subscribers);
  onTestFinished(() => channel.unsubscribe(subscribers));
  return { events, traces };
}

test('a request is published from start to end before its caller continues', () =>
  withNode(async (kv) => {
    expect(isTraced()).toBe(false);
    const { events, traces } = record();
    const put = kv.put('a\n', '1');
    expect(events).toEqual(['start', 'end']);
    const { revision } = await put;
    expect(events).toEqual(['start', 'end', 'asyncStart', 'asyncEnd']);
    await kv.count({ prefix: 'a' });
    expect(traces).toEqual([
      { operation: 'put', key: 'a\\u000a', result: { revision } },
      { operation: 'count', start: 'a', end: 'b', result: { revision } },
    ]);
  }));

test('failures and conflicts are published as errors', () =>
  withNode(async (kv) => {
    await kv.put('a', '1');
    const { events, traces } = record();
    await expect(kv.put('a', '2', { ifAbsent: true })).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(events).toEqual(['start', 'end', 'error', 'asyncStart', 'asyncEnd']);
    await expect(kv.get('a', { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ABORTED' });
    expect(traces.map(({ error, result }) => [error?.code, result])).toEqual([
      ['CONFLICT', undefined],
      ['ABORTED', undefined],
    ]);
  }));

test('traces leave all 100 stack traces of a second to the refused callers', async () => {
  const now = vi.spyOn(performance, 'now').mockReturnValue(2e9);
  onTestFinished(() => now.mockRestore());
  const { traces } = record();
  const request = { kind: 'write', operation: { kind: 'put', key: 'k', value: new Uint8Array() } } as const;
  const refused = Promise.resolve(new KvorumError('OVERLOADED', 'too many writes', { outcome: 'unknown' }));
  const chargeCustomer = async () => {
    traceRequest(request, refused);
    return withCallContext(await refused, request);
  };
  const errors = await Promise.all(Array.from({ length: 101 }, chargeCustomer));
  expect(errors.findIndex(({ stack }) => stack?.includes('chargeCustomer') !== true)).toBe(100);
  expect(traces.map(({ error }) => error?.toJSON())).toEqual(errors.map((error) => error.toJSON()));
  expect(traces[0]?.error?.stack).toBe('KvorumError [OVERLOADED]: put k: too many writes');
});

test('messages contain no values and no tokens', () =>
  withNode(async (kv) => {
    const { traces } = record();
    await kv.put('a', 'classified');
    await kv.get('a');
    await kv.put('a', 'classified', { ifAbsent: true }).catch(() => undefined);
    await kv.batch([{ put: 'b', value: 'classified' }]);
    await kv.access.putUser({ name: 'ada', roles: [] });
    await kv.access.createToken('ada');
    expect(traces.length).toBeGreaterThan(5);
    expect(inspect(traces, { depth: null, getters: true })).not.toMatch(/classified|kvt_|Buffer|Uint8Array|Entry/);
  }));

test('a store that is bound to start reaches the later events, but not the caller', () =>
  withNode(async (kv) => {
    const store = new AsyncLocalStorage<string>();
    const seen: (string | undefined)[] = [];
    const onEnd = (): void => void seen.push(store.getStore());
    channel.start.bindStore(store, ({ operation }) => operation);
    channel.asyncEnd.subscribe(onEnd);
    onTestFinished(() => {
      channel.start.unbindStore(store);
      channel.asyncEnd.unsubscribe(onEnd);
      store.disable();
    });
    await Promise.all([kv.put('a', '1'), kv.get('a')]);
    expect([seen.sort(), store.getStore()]).toEqual([['get', 'put'], undefined]);
  }));

test('the OpenTelemetry example records client spans below the active span', async () => {
  const path = new URL('../../examples/opentelemetry/instrumentation.js', import.meta.url).href;
  const { instrumentKvorum } = (await import(path)) as { instrumentKvorum: (tracer: Tracer) => () => void };
  const exporter = new InMemorySpanExporter();
  const provider = new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
  const tracer = provider.getTracer('test');
  context.setGlobalContextManager(contextManager());
  onTestFinished(() => context.disable());
  await withNode(async (kv) => {
    const stop = instrumentKvorum(tracer);
    onTestFinished(stop);
    const [parentId, revision] = await tracer.startActiveSpan('checkout', async (span) => {
      const put = await kv.put('a', '1');
      await kv.put('a', '2', { ifAbsent: true }).catch(() => undefined);
      await kv.get('a', { revision: 1, signal: AbortSignal.abort() }).catch(() => undefined);
      return [span.spanContext().spanId, put.revision];
    });
    await kv.get('outside a span');
    stop();
    await tracer.startActiveSpan('later', () => kv.get('a'));
    const shared = { kind: SpanKind.CLIENT, parentSpanContext: { spanId: parentId } };
    const [unset, failed] = [{ code: SpanStatusCode.UNSET }, { code: SpanStatusCode.ERROR }];
    expect(exporter.getFinishedSpans()).toMatchObject([
      { ...shared, name: 'kvorum put', status: unset, attributes: { 'kvorum.revision': revision } },
      { ...shared, name: 'kvorum put', status: unset, attributes: { 'db.response.status_code': 'CONFLICT' } },
      { ...shared, name: 'kvorum get', status: failed, attributes: { 'error.type': 'ABORTED' } },
    ]);
  });
});
