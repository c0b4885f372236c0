// Turns the requests of every kvorum client in this process into OpenTelemetry spans. Copy this file into a
// service, and call `instrumentKvorum` once at startup.

import { tracingChannel } from 'node:diagnostics_channel';
import { SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';

/** Starts to record spans, and returns a function that stops it. */
export function instrumentKvorum(tracer = trace.getTracer('kvorum')) {
  const channel = tracingChannel('kvorum.request');
  const spans = new WeakMap();
  const subscribers = {
    // `start` runs in the caller's async context, so the caller's active span becomes the parent.
    start(request) {
      // Keys are left out, because they often contain personal data. `request.key` has the key.
      const attributes = { 'db.system.name': 'kvorum', 'db.operation.name': request.operation };
      spans.set(request, tracer.startSpan(`kvorum ${request.operation}`, { kind: SpanKind.CLIENT, attributes }));
    },
    error(request) {
      const { code, outcome } = request.error;
      const span = spans.get(request);
      span?.setAttributes({ 'db.response.status_code': code, 'kvorum.outcome': outcome });
      // A failed condition is a normal result of compare-and-swap.
      if (code !== 'CONFLICT') span?.setAttribute('error.type', code).setStatus({ code: SpanStatusCode.ERROR });
    },
    asyncEnd(request) {
      const span = spans.get(request);
      const revision = request.result?.revision;
      if (revision !== undefined) span?.setAttribute('kvorum.revision', revision);
      span?.end();
    },
  };
  channel.subscribe(subscribers);
  return () => void channel.unsubscribe(subscribers);
}
