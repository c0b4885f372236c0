// examples/rabbitmq against a real RabbitMQ server.

import amqp, { type ChannelModel, type ConfirmChannel, type GetMessage } from 'amqplib';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { z } from 'zod';
import { log } from '../../../src/kit/index.js';
import { untilPrints } from '../../e2e/processes.js';
import { until } from '../../waiting.js';
import { numbers, type Rig } from './rig.js';
import { startRabbitmq, type Server } from './servers.js';

export function rabbitmqSuite(rig: Rig, path: string): void {
  let server: Server;
  let connection: ChannelModel;
  let channel: ConfirmChannel;
  const payment = (cents: number) => ({ order: `order-${cents}.`, cents });

  beforeAll(async () => {
    server = await startRabbitmq(path);
    connection = await amqp.connect(server.address, { noDelay: true });
    channel = await connection.createConfirmChannel();
  });
  afterEach(() => rig.killAll());
  afterAll(async () => {
    await connection?.close();
    await server?.stop();
  });

  async function drain(queue: string): Promise<GetMessage[]> {
    const messages: GetMessage[] = [];
    for (let message; (message = await channel.get(queue, { noAck: true }));) messages.push(message);
    return messages;
  }

  test('every event reaches RabbitMQ, although a queue is missing at first and the bridge is killed', async () => {
    const [command, environment] = [['rabbitmq/to-rabbitmq.js'], { AMQP_URL: server.address }];
    const orders = log(rig.kv, 'orders/', { Placed: z.any() });
    const ids: string[] = [];
    async function publish(first: number, last: number): Promise<void> {
      for (const n of numbers(first, last)) ids.push((await orders.publish({ type: 'Placed', data: payment(n) })).id);
    }

    await publish(1, 5);
    await untilPrints(rig.start(command, environment), /returned a message/);
    await rig.killAll();
    await channel.assertQueue('shipping', { durable: true });
    await channel.bindQueue('shipping', 'orders', '#');
    await publish(6, 20);
    await rig.crash(command, environment, { to: 'server', marker: 'order-15.', request: 'lost' });
    await publish(21, 40);
    await rig.crash(command, environment, { to: 'server', marker: 'order-30.', request: 'delivered' });
    rig.start(command, environment);
    await publish(41, 50);

    const messages: GetMessage[] = [];
    await until(async () => {
      messages.push(...(await drain('shipping')));
      return messages.some(({ properties }) => properties.messageId === ids.at(-1));
    }, 'the last event');
    const byId = new Map(messages.map(({ properties, content }) => [properties.messageId, JSON.parse(`${content}`)]));
    expect(byId).toEqual(new Map(ids.map((id, index) => [id, payment(index + 1)])));
    expect(new Set(messages.map(({ properties }) => properties.deliveryMode))).toEqual(new Set([2]));
  });

  test('every message from RabbitMQ is published once or dead-lettered, although the bridge is killed', async () => {
    const [command, environment] = [['rabbitmq/from-rabbitmq.js'], { AMQP_URL: server.address }];
    const send = (body: string, messageId?: string) =>
      channel.sendToQueue('payments', Buffer.from(body), messageId === undefined ? {} : { messageId });
    async function pay(first: number, last: number): Promise<void> {
      for (const n of numbers(first, last)) send(JSON.stringify(payment(n)), `m${n}`);
      await channel.waitForConfirms();
    }

    await channel.assertQueue('payments', { durable: true, deadLetterExchange: 'payments.dead' });
    await pay(1, 30);
    await rig.crash(command, environment, { to: 'kvorum', marker: 'order-20.', request: 'lost' });
    await pay(31, 60);
    await rig.crash(command, environment, { to: 'kvorum', marker: 'order-50.', request: 'delivered' });
    rig.start(command, environment);
    await rig.untilEvents('payments/', 60);
    await pay(1, 3);
    const invalid = {
      json: '{',
      schema: '{"cents":-1}',
      m4: JSON.stringify(payment(99)),
      '\0': JSON.stringify(payment(98)),
    };
    for (const [id, body] of Object.entries(invalid)) send(body, id);
    send(JSON.stringify(payment(61)));

    const dead = new Map<string, string>();
    await until(async () => {
      for (const { properties, content } of await drain('payments.dead')) dead.set(properties.messageId, `${content}`);
      return dead.size >= 4;
    }, 'the dead letters');
    expect(Object.fromEntries(dead)).toEqual(invalid);
    await rig.untilEvents('payments/', 61);
    const events = await rig.eventsOf<{ cents: number }>('payments/', 'Paid');
    expect(events.sort((a, b) => a.cents - b.cents)).toEqual(numbers(1, 61).map(payment));
    expect((await channel.checkQueue('payments')).messageCount).toBe(0);
  });
}
