// The events and connections of both bridges.

import amqp from 'amqplib';
import { connect } from 'kvorum';
import { log } from 'kvorum/kit';
import { z } from 'zod';

export const Payment = z.object({ order: z.string().max(256), cents: z.int().min(1) });

/** Every state is safe to stop in, so the bridges handle a failure by exiting. A supervisor restarts them. */
export function fail(error) {
  console.error(error.message);
  process.exit(1);
}

if (!process.env.AMQP_URL) fail(new Error('set AMQP_URL, for example to amqp://127.0.0.1:5672'));

export const kv = await connect();
export const orders = log(kv, 'orders/', { Placed: Payment });
export const payments = log(kv, 'payments/', { Paid: Payment });

const connection = await amqp.connect(process.env.AMQP_URL, { noDelay: true });
connection.on('error', fail);
export const channel = await connection.createConfirmChannel();
channel.on('error', fail).on('close', () => fail(new Error('the connection to RabbitMQ was closed')));
