#!/usr/bin/env node
// Helper for `watcher.e2e.test.ts`. Appends each batch of a watch to a file as one line, with its position. After
// a restart it resumes from the last line.
//
//   node test/client/watcher.js FILE PREFIX ENDPOINT...
//
// Needs the built package (`npm run build`). Exits when stdin closes, so it never outlives its parent.

import { appendFileSync, existsSync, readFileSync, truncateSync } from 'node:fs';
import { connect } from '../../dist/client/index.js';

const [file = '', prefix = '', ...endpoints] = process.argv.slice(2);
process.stdin.resume().once('end', () => process.exit());

/** The position in the last complete line. Truncates a partial line left by a killed process. */
function savedPosition() {
  if (!existsSync(file)) return 0;
  const bytes = readFileSync(file);
  const wholeBytes = bytes.lastIndexOf('\n') + 1;
  truncateSync(file, wholeBytes);
  const last = bytes.subarray(0, wholeBytes).toString().split('\n').at(-2);
  return last === undefined ? 0 : JSON.parse(last).position;
}

/** Each value is a number followed by padding. */
const numberOf = (entry) => (entry === undefined ? null : Number.parseInt(entry.text(), 10));

const kv = await connect({ endpoints, lazy: true });
// Resync is off, so the watch fails on compacted history instead of missing a change.
const watch = kv.watch({ prefix, startAfter: savedPosition(), previous: true, resync: false });
for await (const { position, events } of watch) {
  const changes = events.map(({ revision, keyText, entry, previous }) => [
    revision,
    keyText,
    numberOf(entry),
    numberOf(previous),
  ]);
  appendFileSync(file, `${JSON.stringify({ position, changes })}\n`);
}
