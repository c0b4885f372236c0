// Starts a cluster and four services, places orders, and checks that stock, money and orders add up.
//
//   node examples/shop/shop.js [--chaos | --restarts N] [--access] [--seconds N] [--verbose]

import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from 'kvorum';
import { enableAccess } from './harness/access.js';
import { audit, auditCalls } from './harness/audit.js';
import { injectFaults } from './harness/chaos.js';
import { Customers } from './harness/customers.js';
import { Deployment } from './harness/deployment.js';

const usage = 'usage: node examples/shop/shop.js [--chaos | --restarts N] [--access] [--seconds N] [--verbose]';
const secondsMax = 3_600;
const restartsMax = 1_000;
/** The time limit for starting, and for finishing the open orders. */
const waitMs = 180_000;

function parseOptions() {
  const flag = { type: 'boolean', default: false };
  try {
    const { values } = parseArgs({
      options: {
        chaos: flag,
        access: flag,
        verbose: flag,
        help: flag,
        seconds: { type: 'string', default: '20' },
        restarts: { type: 'string', default: '0' },
      },
    });
    const seconds = Number(values.seconds);
    if (!(seconds >= 1 && seconds <= secondsMax)) {
      throw new Error(`--seconds must be a number from 1 to ${secondsMax}, not "${values.seconds}"`);
    }
    const restarts = /^\d+$/.test(values.restarts) ? Number(values.restarts) : NaN;
    if (!(restarts <= restartsMax)) {
      throw new Error(`--restarts must be an integer from 0 to ${restartsMax}, not "${values.restarts}"`);
    }
    if (restarts > 0 && values.chaos) throw new Error('--restarts and --chaos exclude each other');
    if (!values.help) return { ...values, seconds, restarts };
    console.log(usage);
    process.exit(0);
  } catch (error) {
    console.error(`${error.message}\n${usage}`);
    process.exit(2);
  }
}

const print = (line) => console.log(`${process.uptime().toFixed(1).padStart(6)} s  ${line}`);

function inTime(what, work) {
  const timeout = sleep(waitMs).then(() => {
    throw new Error(`${what} took more than ${waitMs / 1_000} s; run with --verbose to see the errors`);
  });
  return Promise.race([work, timeout]);
}

/** Receipts are sent after an order completes, so they are the last work to finish. */
async function untilReceiptsSent(kv, { orders }) {
  const completed = [...orders.values()].filter(({ state }) => state === 'completed').length;
  while ((await kv.count({ prefix: 'user/receipts/' })) < completed) await sleep(200);
}

async function restartServices(count) {
  for (let number = 1; number <= count && !closing.signal.aborted; number++) {
    await sleep(1_000);
    await inTime('a rolling restart', deployment.restartServices());
    print(`rolling restart ${number} of ${count} is done`);
  }
}

async function run({ chaos, access, seconds, restarts, verbose }) {
  const endpoints = await inTime('starting the nodes', deployment.startNodes(verbose));
  const client = { endpoints, endpointsOnly: true, timeoutMs: waitMs };
  const tokens = access ? await enableAccess(client) : {};
  // A short TTL shows recovery quickly. Without faults, a long one keeps a busy machine from looking like one.
  const settings = { verbose, ttlMs: chaos ? 2_000 : 30_000 };
  const users = await inTime('starting the services', deployment.startServices(tokens, settings));
  if (access) print(`the services run as the users ${users.join(', ')}; KVORUM_TOKEN=${tokens.admin}`);
  const kv = await connect({ ...client, token: tokens.admin });
  const customers = new Customers();
  await inTime('filling the shop', customers.prepare(kv));
  print(`the shop is open for ${seconds} s; KVORUM_ENDPOINTS=${endpoints.join(',')}`);

  const restarting = restartServices(restarts);
  Promise.all([sleep(seconds * 1_000), restarting]).then(() => closing.abort(), fail);
  const work = Promise.all([
    chaos ? injectFaults(deployment, kv, closing.signal, print) : undefined,
    customers.shop(closing.signal).then(() => untilReceiptsSent(kv, customers.ledger)),
    restarting,
  ]);
  if (!closing.signal.aborted) await Promise.race([work, once(closing.signal, 'abort')]);
  print('the shop is closing: waiting for the open orders');
  const [faults] = await inTime('finishing the open orders', work);
  if (faults !== undefined) {
    print(`service kills: ${faults.serviceKills}, node kills: ${faults.nodeKills}, cuts: ${faults.linkCuts}`);
  }

  const results = [...(await audit(kv, customers.ledger)), auditCalls(deployment.calls, chaos)];
  for (const { name, summary, errors } of results) {
    console.log(`${errors.length === 0 ? 'ok    ' : 'FAILED'} ${name}: ${summary}`);
    for (const error of errors) console.log(`         ${error}`);
  }
  return results.every(({ errors }) => errors.length === 0);
}

async function exit(code) {
  await deployment.stop();
  process.exit(code);
}

function fail(error) {
  console.error(`FAILED: ${error.message}`);
  void exit(1);
}

const options = parseOptions();
const closing = new AbortController();
const deployment = new Deployment(fail);
process.on('uncaughtException', fail);
// The first Ctrl-C closes the shop early, and the second skips the check.
process.on('SIGINT', () => (closing.signal.aborted ? exit(130) : closing.abort()));
process.on('SIGTERM', () => exit(143));
process.on('SIGHUP', () => exit(129));
await exit((await run(options)) ? 0 : 1);
