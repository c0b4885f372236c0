// Checks that every booking has its event, and that no ticket was printed twice. The service is still running.

import { kv } from './shared.js';

const bookings = await kv.range({ prefix: 'bookings/' }).all();
const lastRevision = Math.max(...bookings.map(({ createRevision }) => createRevision));

// The tasks of a killed worker run again when its lease has expired.
const isUnfinished = async (prefix) =>
  (await kv.range({ prefix }).all()).some((entry) => entry.modRevision <= lastRevision);
while ((await isUnfinished('tickets/run/')) || (await isUnfinished('tickets/q/'))) await kv.clock.sleep(500);
await kv.clock.sleep(3_000);

const eventTexts = (await kv.range({ prefix: 'events/e/' }).all()).map(({ value }) => Buffer.from(value)).join();
const printed = await kv.range({ prefix: 'printed/' }).all();
await kv.close();

const problems = [
  [bookings.filter(({ keyText }) => !eventTexts.includes(keyText.slice('bookings/'.length))), 'bookings have no event'],
  [printed.filter((entry) => entry.text() !== '1'), 'tickets were printed twice'],
].filter(([entries]) => entries.length > 0);
console.log(`${bookings.length} bookings, ${printed.length} tickets`);
for (const [entries, problem] of problems) console.log(`${entries.length} ${problem}`);
process.exitCode = problems.length === 0 && printed.length > 0 ? 0 : 1;
