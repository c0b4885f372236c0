// Declares a node's HTTP routes. The transport handles unknown paths, wrong methods and oversized bodies.

import type { HttpResponse, HttpRoutes } from '../../transport/http.js';
import type { ServerNode } from '../node.js';
import type { Metrics } from './metrics.js';

/** The liveness, readiness and metrics routes. */
export function createRoutes(node: ServerNode, metrics: Metrics): HttpRoutes {
  return {
    // Any response shows that the event loop is running.
    '/livez': { GET: () => text(200, 'ok') },
    '/readyz': { GET: () => readiness(node) },
    '/metrics': {
      GET: async () => ({ status: 200, contentType: metrics.contentType, body: await metrics.text() }),
    },
  };
}

/** 200 if the node can serve a linearizable read now, otherwise 503 with the reason. */
function readiness(node: ServerNode): Promise<HttpResponse> {
  return new Promise((resolve) => {
    node.readiness((reason) => resolve(reason === undefined ? text(200, 'ok') : text(503, reason)));
  });
}

function text(status: number, body: string): HttpResponse {
  return { status, contentType: 'text/plain', body: `${body}\n` };
}
