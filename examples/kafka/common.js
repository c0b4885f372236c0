// The events and connections of both bridges.

import { Kafka, logLevel } from 'kafkajs';
import { connect } from 'kvorum';
import { log } from 'kvorum/kit';
import { z } from 'zod';

export const Scan = z.object({ parcel: z.string().max(256), place: z.string().max(256) });
const Origin = z.object({ partition: z.int(), offset: z.string() });

/** Every state is safe to stop in, so the bridges handle a failure by exiting. A supervisor restarts them. */
export function fail(error) {
  console.error(error.message);
  process.exit(1);
}

if (!process.env.KAFKA_BROKERS) fail(new Error('set KAFKA_BROKERS to host:port,host:port'));

export const kafka = new Kafka({ brokers: process.env.KAFKA_BROKERS.split(','), logLevel: logLevel.ERROR });
export const kv = await connect();
export const accounts = log(kv, 'accounts/', { Credited: z.object({ cents: z.int(), note: z.string() }) });
export const scans = log(kv, 'scans/', {
  Scanned: Origin.extend(Scan.shape),
  Rejected: Origin.extend({ reason: z.string() }),
});
