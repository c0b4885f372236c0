// Sends the events of the log `orders/` to the exchange `orders`, at least once.

import { channel, orders } from './common.js';

await channel.assertExchange('orders', 'topic', { durable: true });

// RabbitMQ also confirms a message that it routed to no queue, but it returns that message first.
let returns = 0;
channel.on('return', () => returns++);

/** For each message since the last flush, a promise of its error, if any. */
const unconfirmed = [];

function send({ id, type, data, position }) {
  const body = Buffer.from(JSON.stringify(data));
  const properties = { messageId: id, type, contentType: 'application/json', headers: { position } };
  const returnsBefore = returns;
  const confirmation = new Promise((resolve) => {
    channel.publish('orders', type, body, { ...properties, persistent: true, mandatory: true }, (error) => {
      if (returns === returnsBefore) resolve(error);
      else resolve(new Error('the exchange "orders" returned a message: bind a queue to every event type'));
    });
  });
  unconfirmed.push(confirmation);
}

/** The follower moves its cursor only after this has succeeded. */
async function flush() {
  const error = (await Promise.all(unconfirmed.splice(0))).find(Boolean);
  if (error) throw error;
}

orders
  .follow('rabbitmq', { Placed: send }, { flush, ttlMs: 2_000 })
  .on('error', (error) => console.error(error.message));
