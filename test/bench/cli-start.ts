// npm run bench:run -- cli-start: the time of `kvorum get` from start to exit, against a running cluster of
// three nodes, as a multiple of `node -e 0`. The two commands alternate, and the result is the median of the
// ratios of all pairs. Both run without NODE_* variables: NODE_EXTRA_CA_CERTS, for example, makes every Node
// process parse certificates at startup, which would flatter the ratio.
//
//   npm run bench:run -- cli-start [--runs 40]

import { execFileSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { describeMachine } from '../../src/cli/bench/report.js';
import { integerParser } from '../../src/cli/terminal/options.js';
import { alignColumns } from '../../src/cli/terminal/output.js';
import { cleanUpAll, commandPath, startCluster, steadyLeader } from '../e2e/processes.js';
import { median } from './ratios.js';

const { values } = parseArgs({ options: { runs: { type: 'string', default: '40' } } });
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

function rowOf(name: string, samples: readonly number[], digits: number): string[] {
  const figures = [median(samples), Math.min(...samples), Math.max(...samples)];
  return [name, ...figures.map((figure) => figure.toFixed(digits))];
}

try {
  const { client, environment } = await startCluster(steadyLeader);
  await client.put('greeting', 'hello');
  await client.close();
  const env = { ...Object.fromEntries(inherited), ...environment };
  const pairs = Array.from({ length: runs }, () => ({
    nodeMs: durationMs(['-e', '0'], env, ''),
    getMs: durationMs([commandPath, 'get', 'greeting'], env, 'hello'),
  }));
  const { processor, cores, node } = describeMachine();
  console.log(`${processor}, ${cores} cores, Node ${node}, ${runs} runs`);
  const nodeTimes = pairs.map(({ nodeMs }) => nodeMs);
  const getTimes = pairs.map(({ getMs }) => getMs);
  const ratios = pairs.map(({ nodeMs, getMs }) => getMs / nodeMs);
  const rows = [
    ['', 'median', 'min', 'max'],
    rowOf('node -e 0, ms', nodeTimes, 1),
    rowOf('kvorum get, ms', getTimes, 1),
    rowOf('ratio', ratios, 2),
  ];
  console.log(alignColumns(rows, [1, 2, 3]).join('\n'));
} finally {
  await cleanUpAll();
}
