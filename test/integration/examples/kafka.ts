// examples/kafka against librdkafka's mock cluster, or against the brokers in KAFKA_BROKERS.

import { randomUUID } from 'node:crypto';
import kafkajs, { type Producer } from 'kafkajs';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { z } from 'zod';
import { log } from '../../../src/kit/index.js';
import { startProgram, untilPrints } from '../../e2e/processes.js';
import { until } from '../../waiting.js';
import { numbers, type Rig } from './rig.js';
import { startMockKafka, type Server } from './servers.js';

interface Scan {
  readonly partition: number;
  readonly offset: string;
  readonly parcel?: string;
  readonly reason?: string;
}

export function kafkaSuite(rig: Rig, kcat: string): void {
  let mock: Server | undefined;
  let brokers = process.env['KAFKA_BROKERS'] ?? '';
  let producer: Producer;

  beforeAll(async () => {
    if (brokers === '') brokers = (mock = await startMockKafka(kcat)).address;
    const kafka = new kafkajs.Kafka({ brokers: brokers.split(','), logLevel: kafkajs.logLevel.NOTHING });
    producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
    await producer.connect();
  });
  afterEach(() => rig.killAll());
  afterAll(async () => {
    await producer?.disconnect();
    await mock?.stop();
  });

  /** Reads a whole topic with kcat, which shares no code with the bridges. */
  async function read(topic: string, format: string): Promise<string[][]> {
    const args = ['-C', '-e', '-q', '-b', brokers, '-t', topic, '-X', 'fetch.wait.max.ms=20', '-f', `${format}\n`];
    const { stdout } = await startProgram(kcat, args).result;
    return stdout.split('\n').flatMap((line) => (line === '' ? [] : [line.split(' ')]));
  }

  test('every event reaches Kafka, with the first copies in order, although the bridge is killed', async () => {
    const topic = `accounts-${randomUUID()}`;
    const [command, environment] = [['kafka/to-kafka.js', topic], { KAFKA_BROKERS: brokers }];
    const accounts = log(rig.kv, 'accounts/', { Credited: z.any() });
    const expected: string[][] = [];
    let lastPosition = '';
    async function append(first: number, last: number): Promise<void> {
      for (const n of numbers(first, last)) {
        const [stream, data] = [`account-${n % 3}`, { cents: n, note: `note-${n}.` }];
        const { ids, position } = await accounts.append(stream, [{ type: 'Credited', data }], {
          expected: Math.floor(n / 3),
        });
        lastPosition = position;
        expected.push([stream, `id=${ids[0]},type=Credited,position=${position}`, JSON.stringify(data)]);
      }
    }

    await append(0, 19);
    await rig.crash(command, environment, { to: 'server', marker: 'note-10.', request: 'lost' });
    await append(20, 39);
    await rig.crash(command, environment, { to: 'server', marker: 'note-30.', request: 'delivered' });
    rig.start(command, environment);
    await append(40, 49);

    const cursor = async () => (await rig.kv.get('accounts/c/kafka/cursor'))?.text();
    await until(async () => (await cursor())?.includes(lastPosition), 'the last event', cursor);
    const firstCopies = [...new Map((await read(topic, '%k %h %s')).map((row) => [row[1], row])).values()];
    const byStream = (rows: string[][]) => rows.sort(([a = ''], [b = '']) => a.localeCompare(b));
    expect(byStream(firstCopies)).toEqual(byStream(expected));
  });

  test('the bridge reads batches of every standard codec', async () => {
    const topic = `compressed-${randomUUID()}`;
    const codecs = ['gzip', 'snappy', 'lz4', 'zstd'];
    // A batch exceeds the 64 KiB of an lz4 block.
    const parcels = (codec: string) => numbers(1, 150).map((n) => `${codec}-${n}`);
    for (const codec of codecs) {
      const args = ['-P', '-b', brokers, '-t', topic, '-p', '0', '-X', `compression.codec=${codec}`];
      const { child, result } = startProgram(kcat, [...args, '-X', 'linger.ms=200'], { keepsInput: true });
      const scans = parcels(codec).map((parcel) => ({ parcel, place: 'Oslo', padding: parcel.repeat(100) }));
      child.stdin?.end(scans.map((scan) => `${JSON.stringify(scan)}\n`).join(''));
      expect((await result).code).toBe(0);
    }
    rig.start(['kafka/from-kafka.js', topic], { KAFKA_BROKERS: brokers });
    await rig.untilEvents('scans/', 600);
    const events = await rig.eventsOf<Scan>('scans/', 'Scanned', 'Rejected');
    expect(events.map(({ parcel }) => parcel)).toEqual(codecs.flatMap(parcels));
    await rig.kv.delete({ prefix: 'scans/' });
  });

  test('every message from Kafka is published once and in order, and a bad offset stops the bridge', async () => {
    const topic = `scans-${randomUUID()}`;
    const [command, environment] = [['kafka/from-kafka.js', topic], { KAFKA_BROKERS: brokers }];
    const send = (key: string, values: (string | null)[]) =>
      producer.send({ topic, messages: values.map((value) => ({ key, value })) });
    const scan = (key: string, first: number, last: number) =>
      send(
        key,
        numbers(first, last).map((n) => JSON.stringify({ parcel: `parcel-${n}.`, place: 'Oslo' })),
      );

    // One partition gets more than one commit holds, so that both crashes fall within a batch.
    const [{ partition } = { partition: 0 }] = await scan('a', 1, 350);
    await scan('b', 351, 360);
    await send('a', ['{', null]);
    await rig.crash(command, environment, { to: 'kvorum', marker: 'parcel-150.', request: 'lost' });
    await rig.crash(command, environment, { to: 'kvorum', marker: 'parcel-250.', request: 'delivered' });
    const bridge = rig.start(command, environment);
    await rig.untilEvents('scans/', 362);
    await scan('a', 361, 370);
    await rig.untilEvents('scans/', 372);

    const events = await rig.eventsOf<Scan>('scans/', 'Scanned', 'Rejected');
    const stored = events
      .sort((a, b) => a.partition - b.partition)
      .map((event) => `${event.partition} ${event.offset} ${event.parcel}`);
    const sent = (await read(topic, '%p %o %s')).sort(([a], [b]) => Number(a) - Number(b));
    expect(stored).toEqual(sent.map(([p, offset, value = '']) => `${p} ${offset} ${/parcel-\d+\./.exec(value)?.[0]}`));
    expect(events.filter(({ reason }) => reason !== undefined)).toHaveLength(2);

    // A restore moves the offset back. The bridge reads from there again, instead of skipping to its own position.
    const key = `offsets/${topic}/${partition}`;
    await rig.kv.put(key, '"345"');
    await scan('a', 371, 371);
    await until(async () => (await rig.kv.get(key))?.text() !== '"345"', 'the offset to move');
    expect((await rig.eventsOf<Scan>('scans/', 'Scanned', 'Rejected'))[372]).toMatchObject({
      partition,
      offset: '345',
    });

    await rig.kv.put(key, '"5000"');
    await scan('a', 372, 372);
    await untilPrints(bridge, /offset 5000 is out of range/);
    expect((await bridge.result).code).toBe(1);
  });
}
