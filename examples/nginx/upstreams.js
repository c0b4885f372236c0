// Keeps the upstreams of a running nginx equal to the live instances of the user and order services.
//
//   node upstreams.js DIRECTORY

import { execFileSync } from 'node:child_process';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { isIPv4, isIPv6 } from 'node:net';
import { connect } from 'kvorum';
import { service } from 'kvorum/kit';

if (process.argv.length !== 3) {
  console.error('usage: node upstreams.js DIRECTORY, where DIRECTORY holds nginx.conf');
  process.exit(2);
}
process.chdir(process.argv[2]);

const kv = await connect();
const views = new Map();
for (const name of ['user', 'order']) views.set(name, await service(kv, `services/${name}/`).discover());

/** An address is any text. Other text could add directives, and a name that does not resolve fails every reload. */
function isSafe(address) {
  const [, v4, v6, port] = /^(?:([\d.]+)|\[([\da-f:.]+)\]):([1-9]\d*)$/i.exec(address) ?? [];
  if ((isIPv4(v4) || isIPv6(v6)) && Number(port) <= 65_535) return true;
  console.error(`ignored the address ${JSON.stringify(address)}: it must be an IP address and a port`);
  return false;
}

function upstream([name, { instances }]) {
  const servers = [...new Set(instances.map(({ address }) => address))].filter(isSafe).sort();
  // nginx refuses an upstream without servers.
  if (servers.length === 0) servers.push('127.0.0.1:1 down');
  return `upstream ${name} {\n${servers.map((server) => `  server ${server};\n`).join('')}}\n`;
}

const nginx = (...args) => execFileSync('nginx', ['-q', '-p', process.cwd(), ...args], { timeout: 60_000 });

// Not read from the file: an earlier process may have died between the rename and the reload.
let applied;

/** Synchronous, so that two updates never overlap. The file in use is always complete and tested. */
function update() {
  const text = [...views].map(upstream).join('');
  if (text === applied) return;
  writeFileSync('upstreams.next', text, { flush: true });
  writeFileSync('nginx.next', readFileSync('nginx.conf', 'utf8').replaceAll('upstreams.conf', 'upstreams.next'));
  nginx('-c', 'nginx.next', '-t');
  renameSync('upstreams.next', 'upstreams.conf');
  nginx('-c', 'nginx.conf', '-s', 'reload');
  applied = text;
  console.log(text);
}

await Promise.all(
  [...views.values()].map(async (view) => {
    const changes = view.changes()[Symbol.asyncIterator]();
    while (!(await changes.next()).done) update();
  }),
);
