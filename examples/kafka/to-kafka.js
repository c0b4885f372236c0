// Sends the events of the log `accounts/` to a topic, at least once. Each stream goes to one partition.
//
//   node to-kafka.js [TOPIC]

import { Partitioners } from 'kafkajs';
import { accounts, kafka } from './common.js';

const topic = process.argv[2] ?? 'accounts';
const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
await producer.connect();

const unsent = [];

function collect({ id, type, data, stream, position }) {
  unsent.push({ key: stream, value: JSON.stringify(data), headers: { id, type, position } });
}

/** The follower moves its cursor only after this has succeeded. With `acks: -1`, all in-sync replicas respond. */
const flush = () => producer.send({ topic, acks: -1, messages: unsent.splice(0) });

accounts
  .follow('kafka', { Credited: collect }, { flush, ttlMs: 2_000 })
  .on('error', (error) => console.error(error.message));
