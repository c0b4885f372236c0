// Publishes the messages of the queue `payments` in the log `payments/`, once per message id.

import { randomUUID } from 'node:crypto';
import { KvorumError } from 'kvorum';
import { once } from 'kvorum/kit';
import { channel, fail, kv, Payment, payments } from './common.js';

const received = once(kv, 'received/rabbitmq/', { keepMs: 86_400_000 });

function reject(message, error) {
  console.error(`rejected ${JSON.stringify(message.properties.messageId)}: ${JSON.stringify(error.message)}`);
  channel.reject(message, false);
}

async function handle(message) {
  // Without a message id, a redelivery cannot be recognised.
  const id = message.properties.messageId || randomUUID();
  let data;
  try {
    if (id.includes('\0')) throw new Error('the message id contains NUL');
    data = Payment.parse(JSON.parse(message.content));
  } catch (error) {
    return reject(message, error);
  }
  try {
    await received(id, data, (tx) => payments.in(tx).publish({ type: 'Paid', data }));
  } catch (error) {
    // The id was used before, with other content.
    if (KvorumError.is(error, 'CONFLICT') && error.details.id === id) return reject(message, error);
    throw error;
  }
  channel.ack(message);
}

await channel.assertExchange('payments.dead', 'fanout', { durable: true });
await channel.assertQueue('payments.dead', { durable: true });
await channel.bindQueue('payments.dead', 'payments.dead', '');
await channel.assertQueue('payments', { durable: true, deadLetterExchange: 'payments.dead' });
await channel.prefetch(16);
await channel.consume('payments', (message) => {
  if (message === null) fail(new Error('RabbitMQ cancelled the consumer of the queue "payments"'));
  else handle(message).catch(fail);
});
console.log('consuming the queue "payments"');
