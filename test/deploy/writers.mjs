// Writes new keys through the chart's Service on all three APIs, until SIGTERM. It exits with 1 if a write has failed,
// or if a key that this or an earlier run wrote is missing or was written twice. It runs in the directory of
// test/deploy/kubernetes, which has the certificates.

import assert from 'node:assert/strict';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { Agent, request } from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, credentials } from '@grpc/grpc-js';
import { connect } from 'kvorum';

const service = 'kvorum.default.svc:7401';
const timeoutMs = 10_000;
const pauseMs = 200;
const acknowledgedFile = 'acknowledged.txt';

const tlsFiles = { ca: 'certs/ca.crt', cert: 'certs/user-writer.crt', key: 'certs/user-writer.key' };
const tls = Object.fromEntries(Object.entries(tlsFiles).map(([name, path]) => [name, readFileSync(path)]));
const kv = await connect({ endpoints: [service], tls: tlsFiles, timeoutMs });
const etcd = new Client(service, credentials.createSsl(tls.ca, tls.key, tls.cert));
const keepAliveAgent = new Agent({ ...tls, keepAlive: true });
const closingAgent = new Agent(tls);

function putOverHttp(agent, key) {
  return new Promise((resolve, reject) => {
    const options = { method: 'PUT', agent, signal: AbortSignal.timeout(timeoutMs) };
    const call = request(`https://${service}/v1/kv/${key}`, options, (response) => {
      const { statusCode } = response;
      const settle = (body) => (statusCode < 300 ? resolve() : reject(new Error(`${statusCode}: ${body.join('')}`)));
      response.toArray().then(settle, reject);
    });
    call.on('error', (error) =>
      reject(Object.assign(error, { isIdleReset: call.reusedSocket && error.code === 'ECONNRESET' })),
    );
    call.end('x');
  });
}

/** This is plain gRPC, because the retries of an etcd client would hide failures. */
function putOverGrpc(key) {
  // A PutRequest with only its first field, for a key of less than 128 bytes.
  const message = Buffer.concat([Buffer.of(0x0a, key.length), Buffer.from(key)]);
  const unchanged = (bytes) => bytes;
  return new Promise((resolve, reject) => {
    const options = { deadline: Date.now() + timeoutMs };
    const settle = (error) => (error ? reject(error) : resolve());
    etcd.makeUnaryRequest('/etcdserverpb.KV/Put', unchanged, unchanged, message, options, settle);
  });
}

const putByWriter = {
  native: (key) => kv.put(key, 'x'),
  'http-keep-alive': (key) => putOverHttp(keepAliveAgent, key),
  'http-new-connections': (key) => putOverHttp(closingAgent, key),
  etcd: putOverGrpc,
};

/** Returns the number of retries. */
async function write(put, key) {
  const deadlineMs = performance.now() + timeoutMs;
  for (let retries = 0; ; retries++) {
    try {
      await put(key);
      appendFileSync(acknowledgedFile, `${key}\n`);
      return retries;
    } catch (error) {
      if (!error.isIdleReset || performance.now() >= deadlineMs) throw error;
      console.log(`retrying ${key}: ${error.message}`);
      await sleep(pauseMs);
    }
  }
}

async function writeUntil(signal, writer, put) {
  const totals = { writer, written: 0, failed: 0, retries: 0, slowestMs: 0 };
  do {
    const startedMs = performance.now();
    try {
      totals.retries += await write(put, `written/${writer}/${crypto.randomUUID()}`);
      totals.written++;
    } catch (error) {
      console.error(`${new Date().toISOString()} a write of ${writer} failed: ${error.message}`);
      totals.failed++;
    }
    totals.slowestMs = Math.max(totals.slowestMs, Math.round(performance.now() - startedMs));
    await sleep(pauseMs);
  } while (!signal.aborted);
  return totals;
}

for (const put of Object.values(putByWriter))
  await assert.rejects(put('forbidden'), (error) => /DENIED/.test(`${error.code} ${error.message}`));

const stop = new AbortController();
process.on('SIGTERM', () => stop.abort());
writeFileSync('writers.started', '');
const totals = await Promise.all(Object.entries(putByWriter).map(([name, put]) => writeUntil(stop.signal, name, put)));
console.table(totals);

const versionByKey = new Map();
for await (const { keyText, version } of kv.range({ prefix: 'written/' })) versionByKey.set(keyText, version);
etcd.close();
await kv.close();
const acknowledged = readFileSync(acknowledgedFile, 'utf8').trim().split('\n');
assert.deepEqual(
  acknowledged.filter((key) => versionByKey.get(key) !== 1),
  [],
);
assert.deepEqual(
  totals.filter(({ failed }) => failed > 0),
  [],
);
console.log(`each of the ${acknowledged.length} acknowledged writes was applied once`);
