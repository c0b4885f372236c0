// A users service stores users, and a mail service needs their addresses. The same workload runs four times.
// First the users service notifies the mail service directly. Then the mail service gets the changes from the
// store: by push, by pull and by observing. One users service instance in twenty crashes mid-request, and the
// mail service and the cluster leader restart occasionally. Runs in virtual time without a server.
//
//   node examples/users/users.js

import { testCluster } from 'kvorum/testing';

const users = 50;
const changes = 200;

/** Updates a user, then notifies the mail service. A crash can occur between the two steps. */
async function changeAndTell(kv, user, address, mayEnd, mail) {
  await write(kv, user, address);
  mayEnd();
  if (!mail.isRunning) throw new Error('the mail service does not answer');
  take(mail, user, address);
}

/** Updates a user. Other services get the change from the store. */
async function change(kv, user, address, mayEnd) {
  await write(kv, user, address);
  mayEnd();
}

/** Without an address the user is deleted. */
async function write(kv, user, address) {
  if (address === undefined) await kv.delete(user);
  else await kv.put(user, address);
}

function take(mail, user, address) {
  if (address === undefined) mail.addresses.delete(user);
  else mail.addresses.set(user, address);
}

/** Direct notification: the mail service does not read from the store. */
async function listen() {}

/** Push. The mail service saves its position with the addresses, so it misses nothing while it is down. */
async function watch(kv, mail) {
  const from = mail.position === undefined ? { current: true } : { startAfter: mail.position };
  for await (const { kind, isFirst, events, position } of kv.watch({ prefix: 'users/', ...from })) {
    if (kind === 'resync' && isFirst) mail.addresses.clear();
    for (const { keyText, entry } of events) take(mail, keyText, entry?.text());
    mail.position = position;
  }
}

/** Pull: polls for the same changes. */
async function ask(kv, mail, sleep) {
  for (;;) {
    const { events, position, more } = await kv.changesSince(mail.position ?? 0, { prefix: 'users/' });
    for (const { keyText, entry } of events) take(mail, keyText, entry?.text());
    mail.position = position;
    if (!more) await sleep(1_000);
  }
}

/** Observer. Nothing needs saving, because the view is rebuilt at each start. */
async function observe(kv, mail) {
  const view = await kv.live({ prefix: 'users/' });
  mail.addresses = { get: (user) => view.get(user)?.text() };
}

async function day(name, changeUser, mailService) {
  const cluster = await testCluster({ seed: 1 });
  const kv = cluster.client();
  /** The mail service's persistent state, and whether it is running. */
  const mail = { addresses: new Map(), position: undefined, isRunning: false };

  function startMailService() {
    const connection = cluster.client();
    mail.isRunning = true;
    // Stops when its connection closes.
    mailService(connection, mail, (ms) => cluster.advance(ms)).catch(() => undefined);
    return connection;
  }

  let connection = startMailService();
  for (let i = 1; i <= changes; i++) {
    if (i % 50 === 25) {
      await connection.close();
      mail.isRunning = false;
      const failed = await cluster.waitFor(() => cluster.leader);
      cluster.crash(failed);
      cluster.restart(failed);
    }
    if (i % 50 === 30) connection = startMailService();
    const address = i % 9 === 0 ? undefined : `${i}@example.com`;
    const mayEnd = () => {
      if (i % 20 === 0) throw new Error('the process ended');
    };
    // The user reloads the page, sees the change, and does not retry.
    await changeUser(kv, `users/${(i * 7) % users}`, address, mayEnd, mail).catch(() => undefined);
  }
  await cluster.advance(2_000);

  const entries = await kv.range({ prefix: 'users/' }).all();
  const stored = new Map(entries.map((entry) => [entry.keyText, entry.text()]));
  const all = Array.from({ length: users }, (_, id) => `users/${id}`);
  const wrong = all.filter((user) => stored.get(user) !== mail.addresses.get(user)).length;
  const verdict = wrong === 0 ? 'has every address right' : `is wrong about ${wrong}`;
  console.log(`${name}: there are ${stored.size} users, and the mail service ${verdict}`);
  await cluster.close();
}

await day('told    ', changeAndTell, listen);
await day('push    ', change, watch);
await day('pull    ', change, ask);
await day('observer', change, observe);
