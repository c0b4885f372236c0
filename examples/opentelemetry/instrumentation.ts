// Turns the requests, events and tasks of this process into OpenTelemetry spans. Copy this file into a service, and
// call `instrumentKvorum` once at startup. `instrumentation.js` and `instrumentation.ts` differ only in their types.

import { tracingChannel } from 'node:diagnostics_channel';
import { context, createTraceState, ROOT_CONTEXT, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import type { Context, Span, SpanContext, Tracer } from '@opentelemetry/api';
import type { RequestTrace } from 'kvorum';
import { setTracer } from 'kvorum/kit';
import type { TraceContext, TracedOperation, TraceSpan } from 'kvorum/kit';

/** Starts to record spans, and returns a function that stops it. With `background`, requests outside a span get spans too. */
export function instrumentKvorum(tracer: Tracer = trace.getTracer('kvorum'), { background = false } = {}): () => void {
  setTracer((operation) => startKitSpan(tracer, operation));
  const stopRequests = traceRequests(tracer, background);
  return () => {
    setTracer(undefined);
    stopRequests();
  };
}

/** The operations that OpenTelemetry's conventions for messaging know. Steps are internal spans. */
const messagingByKind: Partial<Record<TracedOperation['kind'], { type: string; spanKind: SpanKind }>> = {
  create: { type: 'create', spanKind: SpanKind.PRODUCER },
  process: { type: 'process', spanKind: SpanKind.CONSUMER },
  flush: { type: 'process', spanKind: SpanKind.CONSUMER },
};

function startKitSpan(
  tracer: Tracer,
  { kind, prefix, id, name, attempt, parent, links = [] }: TracedOperation,
): TraceSpan {
  const messaging = messagingByKind[kind];
  const attributes = {
    'messaging.system': 'kvorum',
    'messaging.operation.name': kind,
    'messaging.operation.type': messaging?.type,
    'messaging.destination.name': prefix,
    'messaging.message.id': id,
    [messaging ? 'kvorum.event.type' : 'kvorum.step']: name,
    'kvorum.attempt': attempt,
  };
  const options = {
    kind: messaging?.spanKind ?? SpanKind.INTERNAL,
    attributes,
    links: links.map((link) => ({ context: toSpanContext(link) })),
  };
  const parentContext = toContext(parent);
  const span = tracer.startSpan(`${kind} ${messaging ? prefix : name}`, options, parentContext);
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  const flags = traceFlags.toString(16).padStart(2, '0');
  return {
    context: { traceparent: `00-${traceId}-${spanId}-${flags}`, tracestate: traceState?.serialize() },
    run: (fn) => context.with(trace.setSpan(parentContext, span), fn),
    end(failure) {
      if (failure !== undefined) {
        span.setAttributes({ 'error.type': typeOf(failure.error), 'kvorum.reason': reasonOf(failure.error) });
        span.setStatus({ code: SpanStatusCode.ERROR });
      }
      span.end();
    },
  };
}

/** Spans leave out the message of an error, because it can contain keys and values. */
function typeOf(error: unknown): string {
  if (typeof error !== 'object' || error === null) return '_OTHER';
  if ('code' in error && (typeof error.code === 'string' || typeof error.code === 'number')) return String(error.code);
  return error instanceof Error ? error.name : '_OTHER';
}

/** A fixed word, such as `duplicate` or `contention`, that tells the causes of one code apart. */
function reasonOf(error: unknown): string | undefined {
  const isKvorumError = error instanceof Error && 'outcome' in error && 'details' in error;
  const reason: unknown = isKvorumError ? Reflect.get(Object(error.details), 'reason') : undefined;
  return typeof reason === 'string' && /^\w+$/.test(reason) ? reason : undefined;
}

function toContext(parent: TracedOperation['parent']): Context {
  if (parent === 'active') return context.active();
  return parent === 'none' ? ROOT_CONTEXT : trace.setSpanContext(ROOT_CONTEXT, toSpanContext(parent));
}

/** The kit has validated the fields. They are converted here because the service's propagator may not be the W3C one. */
function toSpanContext({ traceparent, tracestate }: TraceContext): SpanContext {
  const [, traceId = '', spanId = '', flags = ''] = traceparent.split('-');
  return {
    traceId,
    spanId,
    traceFlags: parseInt(flags, 16),
    ...(tracestate ? { traceState: createTraceState(tracestate) } : {}),
    isRemote: true,
  };
}

function traceRequests(tracer: Tracer, background: boolean): () => void {
  const channel = tracingChannel<RequestTrace>('kvorum.request');
  const spans = new WeakMap<RequestTrace, Span>();
  const subscribers = {
    // `start` runs in the caller's async context, so the caller's active span becomes the parent.
    start(request: RequestTrace) {
      // Each poll and claim of a worker would otherwise begin a trace, or extend one that has ended.
      const parent = trace.getActiveSpan();
      if (!background && !parent?.isRecording() && !parent?.spanContext().isRemote) return;
      // Keys are left out, because they often contain personal data. `request.key` has the key.
      const attributes = { 'db.system.name': 'kvorum', 'db.operation.name': request.operation };
      spans.set(request, tracer.startSpan(`kvorum ${request.operation}`, { kind: SpanKind.CLIENT, attributes }));
    },
    error(request: RequestTrace) {
      if (request.error === undefined) return;
      const { code, outcome } = request.error;
      const span = spans.get(request);
      span?.setAttributes({
        'db.response.status_code': code,
        'kvorum.outcome': outcome,
        'kvorum.reason': reasonOf(request.error),
      });
      // A failed condition is a normal result of compare-and-swap.
      if (code !== 'CONFLICT') span?.setAttribute('error.type', code).setStatus({ code: SpanStatusCode.ERROR });
    },
    end() {},
    asyncStart() {},
    asyncEnd(request: RequestTrace) {
      const span = spans.get(request);
      const revision = request.result?.revision;
      if (revision !== undefined) span?.setAttribute('kvorum.revision', revision);
      span?.end();
    },
  };
  channel.subscribe(subscribers);
  return () => void channel.unsubscribe(subscribers);
}
