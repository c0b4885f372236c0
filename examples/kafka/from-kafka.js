// Publishes the messages of a topic in the log `scans/`, exactly once. The next offset of each partition is a key
// that is written together with the events. No offset is committed to Kafka.
//
//   node from-kafka.js [TOPIC]

import { z } from 'zod';
import './codecs.js';
import { fail, kafka, kv, Scan, scans } from './common.js';

const topic = process.argv[2] ?? 'scans';
const messagesPerCommit = 100;
const offsets = kv.collection(`offsets/${topic}/`, z.string().regex(/^\d+$/));
const consumer = kafka.consumer({
  groupId: `kvorum-${topic}`,
  sessionTimeout: 6_000,
  heartbeatInterval: 1_000,
  maxWaitTimeInMs: 500,
});
const admin = kafka.admin();
/** For each partition, the offset of a seek whose first batch has not arrived yet. */
const seeks = new Map();

function toEvent(partition, { offset, value }) {
  try {
    return { type: 'Scanned', data: { ...Scan.parse(JSON.parse(value)), partition, offset } };
  } catch (error) {
    return { type: 'Rejected', data: { partition, offset, reason: error.message.slice(0, 1_000) } };
  }
}

/** Returns the new next offset, or `undefined` if the stored one is no longer `expected`. */
function commit(partition, expected, messages) {
  return kv.transact(async (tx) => {
    if ((await offsets.in(tx).get(`${partition}`))?.value !== expected) return undefined;
    for (const message of messages) scans.in(tx).publish(toEvent(partition, message));
    const next = `${BigInt(messages.at(-1).offset) + 1n}`;
    offsets.in(tx).put(`${partition}`, next);
    return next;
  });
}

/** Returns the offset to continue at. It checks the range, because kafkajs only logs a bad offset and resets it. */
async function startOffset(partition, next) {
  const { low, high } = (await admin.fetchTopicOffsets(topic)).find((each) => each.partition === partition);
  if (next === undefined) return low;
  if (BigInt(low) <= BigInt(next) && BigInt(next) <= BigInt(high)) return next;
  const key = `${offsets.prefix}${partition}`;
  fail(new Error(`offset ${next} is out of range (${low} to ${high}): to accept the gap, delete the key ${key}`));
}

async function eachBatch({ batch: { partition, messages }, heartbeat }) {
  let next = (await offsets.get(`${partition}`))?.value;
  const sought = seeks.get(partition);
  seeks.delete(partition);
  const first = messages[0].offset;
  const start = first === next ? next : await startOffset(partition, next);
  // Compaction and transaction markers leave gaps. Only a fetch from `start` proves that a gap is empty.
  if (first !== start && !(sought === start && BigInt(first) > BigInt(start))) {
    seeks.set(partition, start);
    return consumer.seek({ topic, partition, offset: start });
  }
  for (let index = 0; index < messages.length; index += messagesPerCommit) {
    next = await commit(partition, next, messages.slice(index, index + messagesPerCommit));
    // Another process has moved the offset. The rest is fetched again, and checked as above.
    if (next === undefined) return consumer.seek({ topic, partition, offset: messages[index].offset });
    await heartbeat();
  }
}

consumer.on(consumer.events.CRASH, ({ payload }) => fail(payload.error));
await Promise.all([admin.connect(), consumer.connect()]);
await consumer.subscribe({ topics: [topic], fromBeginning: true });
await consumer.run({ autoCommit: false, eachBatch });
