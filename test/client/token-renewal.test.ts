// A stream outlasts a token file that is renewed late, although the nodes refuse the client meanwhile.

import { expect, test } from 'vitest';
import { Harness } from './harness.js';

test.for([
  [true, 30_000, 'UNAVAILABLE'],
  [true, 70_000, 'DENIED'],
  [false, 30_000, 'DENIED'],
] as const)(
  'a refused stream is retried for a minute if there is a token file: %s, %i ms',
  ([hasTokenFile, waitMs, code]) => {
    const { world, cluster, engine } = new Harness({ hasTokenFile });
    world.run(50);
    // From now on, every dial ends as it does with an expired token.
    const handler = engine.networkHandler;
    world.handler = { ...handler, onClosed: (link) => handler.onClosed(link, 'the token has expired', true) };
    for (const node of cluster.nodes) node.crash();
    world.run(waitMs);
    const codes: unknown[] = [];
    const request = { topic: 'watch', argument: new Uint8Array(), creditBytes: 1_024 };
    engine.openStream(request, { data: () => undefined, onEnd: (error) => codes.push(error?.code) });
    world.run(1);
    expect(codes).toEqual([code]);
  },
);
