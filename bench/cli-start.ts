// npm run bench:run -- cli-start: the time of `kvorum get` from start to exit, against a running cluster of
// three nodes, as a multiple of `node -e 0`. The two commands alternate, and the result is the median of the
// ratios of all pairs. It is measured with the CLI's code cache, and without it, as in a read-only container.
// NODE_EXTRA_CA_CERTS makes every Node process parse certificates at startup, which flatters the ratio. If the
// variable is set, it gets a row of its own; the other rows have no NODE_* variables.
//
//   npm run bench:run -- cli-start [--runs 30]

import { execFileSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { describeMachine } from '../src/cli/bench/report.js';
import { integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { cleanUpAll, commandPath, startCluster, steadyLeader, temporaryDirectory } from '../test/e2e/processes.js';
import { median } from './ratios.js';

const { values } = parseArgs({ options: { runs: { type: 'string', default: '30' } } });
const runs = integerParser(1, 10_000)(values.runs);
const inherited = Object.entries(process.env).filter(([name]) => !/^(NODE|KVORUM)_/.test(name));

/** Runs Node to its exit, and checks what it printed. */
function durationMs(args: readonly string[], env: NodeJS.ProcessEnv, expected: string): number {
  const startMs = performance.now();
  const output = execFileSync(process.execPath, args, { env, encoding: 'utf8' });
  const elapsedMs = performance.now() - startMs;
  if (output !== expected) throw new Error(`node ${args.join(' ')} printed "${output}", not "${expected}"`);
  return elapsedMs;
}

function measure(name: string, env: NodeJS.ProcessEnv): string[] {
  const get = (): number => durationMs([commandPath, 'get', 'greeting'], env, 'hello');
  // The first run writes the code cache.
  get();
  const pairs = Array.from({ length: runs }, () => ({
    nodeMs: durationMs(['-e', '0'], env, ''),
    getMs: get(),
  }));
  return [
    name,
    median(pairs.map(({ nodeMs }) => nodeMs)).toFixed(1),
    median(pairs.map(({ getMs }) => getMs)).toFixed(1),
    median(pairs.map(({ nodeMs, getMs }) => getMs / nodeMs)).toFixed(2),
  ];
}

try {
  const { client, environment } = await startCluster(steadyLeader);
  await client.put('greeting', 'hello');
  await client.close();
  const env = { ...Object.fromEntries(inherited), ...environment, XDG_CACHE_HOME: temporaryDirectory() };
  const { processor, cores, node } = describeMachine();
  console.log(`${processor}, ${cores} cores, Node ${node}, medians of ${runs} runs`);
  const rows = [
    ['', 'node -e 0, ms', 'kvorum get, ms', 'ratio'],
    measure('default', env),
    measure('without the code cache', { ...env, NODE_DISABLE_COMPILE_CACHE: '1' }),
  ];
  const { NODE_EXTRA_CA_CERTS } = process.env;
  if (NODE_EXTRA_CA_CERTS) rows.push(measure('with NODE_EXTRA_CA_CERTS', { ...env, NODE_EXTRA_CA_CERTS }));
  console.log(alignColumns(rows, [1, 2, 3]).join('\n'));
} finally {
  await cleanUpAll();
}
