// The little that a service needs to call kvorum over HTTP: retries on other nodes, and server-sent events.

import { setTimeout as sleep } from 'node:timers/promises';

const endpoints = (process.env.KVORUM_ENDPOINTS ?? '127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403').split(',');
let current = 0;

async function moveOn() {
  current = (current + 1) % endpoints.length;
  await sleep(100);
}

/** Repeats a request until a node gives a definite response. A write must have an `Idempotency-Key`. */
export async function call(target, init = {}) {
  for (; ; await moveOn()) {
    try {
      const signal = AbortSignal.timeout(60_000);
      const response = await fetch(`http://${endpoints[current]}/v1${target}`, { ...init, signal });
      const body = await response.json();
      if (![429, 502, 503, 504].includes(response.status)) return { status: response.status, body };
    } catch {
      // The node is unreachable, or died while it responded.
    }
  }
}

/** Yields the `changes` and `resync` events of a watch, and resumes it on another node when it ends. */
export async function* watch(query) {
  let lastId = '';
  for (; ; await moveOn()) {
    try {
      const headers = { 'Last-Event-ID': lastId };
      const response = await fetch(`http://${endpoints[current]}/v1/watch?${query}`, { headers });
      for await (const { event, id, data } of eventsOf(response.body)) {
        if (event === 'changes' || event === 'resync') yield { event, ...JSON.parse(data) };
        lastId = id ?? lastId;
      }
    } catch {
      // The connection broke.
    }
  }
}

async function* eventsOf(body) {
  let rest = '';
  for await (const text of body.pipeThrough(new TextDecoderStream())) {
    const blocks = (rest + text).split('\n\n');
    rest = blocks.pop();
    for (const block of blocks) yield Object.fromEntries(block.split('\n').map((line) => line.split(/: (.*)/s)));
  }
}
