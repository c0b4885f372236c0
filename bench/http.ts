// npm run bench:run -- http: compares the HTTP API with etcd's JSON gateway, and measures the memory of
// server-sent event watchers. Needs wrk, and etcd in ETCD_BIN or PATH. Takes about 80 s.
//
//   npm run bench:run -- http [rates] [watchers] [--seconds 2] [--rounds 3] [--connections 64] [--watchers 1000]
//                             [--follower] [--no-etcd] [--build DIRECTORY] [--operations put,get]
//
// rates: wrk puts and linearizably gets 256-byte values of 1,000 keys, on the leader of three nodes or with
// `--follower` on a follower. The systems take turns after a warm-up, and the ratio is the median of the rounds.
// `--build` compares with another built tree instead of etcd.
// watchers: the growth of one node's resident memory with that many watches, after each has received 20 changes.

import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { assertDefined } from '../src/base/assert.js';
import { CpuMeter, measureMemory, type NodeProcess } from '../src/cli/bench/processes.js';
import { findFreePorts } from '../src/local/local-cluster.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { cleanUpAll, currentLeader, onCleanup, startProgram, temporaryDirectory } from '../test/e2e/processes.js';
import { AbortWait, until } from '../test/waiting.js';
import { startBuild } from './builds.js';
import { median } from './ratios.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string', default: '2' },
    rounds: { type: 'string', default: '3' },
    connections: { type: 'string', default: '64' },
    watchers: { type: 'string', default: '1000' },
    follower: { type: 'boolean', default: false },
    build: { type: 'string' },
    operations: { type: 'string', default: 'put,get' },
    'no-etcd': { type: 'boolean', default: false },
  },
});

const run = promisify(execFile);
const value = 'v'.repeat(256);
const keys = Array.from({ length: 1_000 }, (_, at) => `bench/${at}`);
const base64 = (text: string): string => Buffer.from(text).toString('base64');

type Operation = 'put' | 'get';
type Request = readonly [method: string, path: string, body: string];

interface System {
  readonly name: string;
  readonly url: string;
  /** The node at `url` comes first. */
  readonly processes: readonly NodeProcess[];
  request(operation: Operation, key: string): Request;
}

async function startKvorum(build = '.'): Promise<System> {
  const { client, endpoints, processes } = await startBuild(build);
  const leader = await currentLeader(client);
  const isTarget = ({ id }: { readonly id: string }): number => Number((id === leader) !== values.follower);
  const nodes = processes
    .map((node, at) => ({ ...node, address: endpoints[at] }))
    .sort((a, b) => isTarget(b) - isTarget(a));
  return {
    name: build === '.' ? 'kvorum' : build,
    url: `http://${nodes[0]?.address}`,
    processes: nodes,
    request: (operation, key) => [operation.toUpperCase(), `/v1/kv/${key}`, operation === 'put' ? value : ''],
  };
}

async function startEtcd(): Promise<System> {
  const program = join(process.env['ETCD_BIN'] ?? '', 'etcd');
  const version = /Version: (\S+)/.exec((await run(program, ['--version'])).stdout)?.[1];
  const [directory, urls] = [temporaryDirectory(), (await findFreePorts(6)).map((port) => `http://127.0.0.1:${port}`)];
  const members = [0, 1, 2].map((at) => ({
    id: `n${at + 1}`,
    url: urls[at] ?? '',
    peerUrl: urls[at + 3] ?? '',
  }));
  const started = members.map(({ id, url, peerUrl }) => {
    const flags = {
      name: id,
      'data-dir': join(directory, id),
      logger: 'zap',
      'log-level': 'error',
      'listen-client-urls': url,
      'advertise-client-urls': url,
      'listen-peer-urls': peerUrl,
      'initial-advertise-peer-urls': peerUrl,
      'initial-cluster': members.map((member) => `${member.id}=${member.peerUrl}`).join(),
    };
    const running = startProgram(
      program,
      Object.entries(flags).map(([name, given]) => `--${name}=${given}`),
    );
    return { id, url, running, pid: running.child.pid ?? 0 };
  });
  const target = await until(async () => {
    for (const member of started) {
      if (member.running.child.exitCode !== null) throw new AbortWait(member.running.stderr());
      const response = await fetch(`${member.url}/v3/maintenance/status`, { method: 'POST', body: '{}' });
      const { header, leader } = (await response.json()) as {
        header: { member_id: string };
        leader?: string;
      };
      if (leader !== undefined && (leader === header.member_id) !== values.follower) return member;
    }
    return undefined;
  }, 'a leader of etcd');
  return {
    name: `etcd ${version}`,
    url: target.url,
    processes: [target, ...started.filter((member) => member !== target)],
    request: (operation, key) =>
      operation === 'put'
        ? ['POST', '/v3/kv/put', JSON.stringify({ key: base64(key), value: base64(value) })]
        : ['POST', '/v3/kv/range', JSON.stringify({ key: base64(key) })],
  };
}

/** One run of wrk. Any response other than a success fails the benchmark. */
async function measure(system: System, operation: Operation): Promise<{ rate: number; cpuUs: number }> {
  const script = join(temporaryDirectory(), 'requests.lua');
  const requests = keys.map((key) => system.request(operation, key));
  const formatted = requests.map(
    ([method, path, body]) => `wrk.format("${method}", "${path}", nil, ${body === '' ? 'nil' : `[[${body}]]`})`,
  );
  writeFileSync(
    script,
    `local all, at = {}, 0
     function init() all = { ${formatted.join(',\n')} } end
     function request() at = at % #all + 1; return all[at] end`,
  );
  const meter = new CpuMeter(system.processes);
  const flags = ['-t1', `-c${values.connections}`, `-d${values.seconds}s`, '--timeout', '30s', '-s', script];
  const { stdout } = await run('wrk', [...flags, system.url]);
  if (/Non-2xx|Socket errors/.test(stdout)) throw new Error(`${operation} failed on ${system.name}:\n${stdout}`);
  const { processorMicroseconds: cpuUs } = meter.read(Number(/(\d+) requests in/.exec(stdout)?.[1]));
  return { rate: Number(/Requests\/sec:\s+([\d.]+)/.exec(stdout)?.[1]), cpuUs };
}

async function writeAllKeys(system: System): Promise<void> {
  const left = [...keys];
  const writer = async (): Promise<void> => {
    for (let key = left.pop(); key !== undefined; key = left.pop()) {
      const [method, path, body] = system.request('put', key);
      await (await fetch(system.url + path, { method, body })).arrayBuffer();
    }
  };
  await Promise.all(Array.from({ length: 32 }, writer));
}

async function compareRates(): Promise<void> {
  const systems = [await startKvorum()];
  if (values.build !== undefined) systems.push(await startKvorum(values.build));
  else if (!values['no-etcd']) systems.push(await startEtcd());
  for (const system of systems) await writeAllKeys(system);
  const rows = [['', ...systems.flatMap(({ name }) => [`${name}, per s`, 'CPU µs']), 'ratio']];
  for (const operation of ['put', 'get'] as const) {
    if (!values.operations.split(',').includes(operation)) continue;
    const rounds: { rate: number; cpuUs: number }[][] = [];
    for (let round = -2; round < Number(values.rounds); round++) {
      const results = [];
      for (const system of systems) results.push(await measure(system, operation));
      if (round >= 0) rounds.push(results);
    }
    const medianOf = (at: number, field: 'rate' | 'cpuUs'): string =>
      median(rounds.map((results) => results[at]?.[field] ?? NaN)).toFixed(0);
    const ratio = median(rounds.map(([own, other]) => (own?.rate ?? NaN) / (other?.rate ?? NaN)));
    const cells = systems.flatMap((_, at) => [medianOf(at, 'rate'), medianOf(at, 'cpuUs')]);
    rows.push([operation, ...cells, Number.isNaN(ratio) ? '' : ratio.toFixed(2)]);
  }
  console.log(alignColumns(rows, [1, 2, 3, 4, 5]).join('\n'));
}

async function measureWatchers(): Promise<void> {
  const { url, processes } = await startKvorum();
  const residentBytes = (): number => assertDefined(measureMemory(processes)[0], 'the memory of the node').rssAnonBytes;
  const put = async (body: string): Promise<unknown> =>
    (await fetch(`${url}/v1/kv/watched`, { method: 'PUT', body })).text();
  await put(value);
  const before = residentBytes();
  const count = Number(values.watchers);
  let finished = 0;
  for (let opened = 0; opened < count; opened++) {
    await new Promise<void>((resolve, reject) => {
      const request = get(`${url}/v1/watch?key=watched`, { agent: false }, (response) => {
        response.setEncoding('utf8').on('data', (text: string) => (finished += Number(text.includes('"last"'))));
        response.on('error', () => undefined);
        if (response.statusCode === 200) resolve();
        else reject(new Error(`watch ${opened + 1} got the status ${response.statusCode}`));
      }).on('error', reject);
      onCleanup(() => request.destroy());
    });
  }
  for (let change = 1; change <= 20; change++) await put(change === 20 ? 'last' : value);
  await until(() => finished === count, 'all watchers to receive the last change');
  console.log(`${count} watchers add ${((residentBytes() - before) / 1e6).toFixed(1)} MB to a node`);
}

for (const [name, part] of Object.entries({ rates: compareRates, watchers: measureWatchers })) {
  if (positionals.length === 0 || positionals.includes(name)) await part().finally(cleanUpAll);
}
