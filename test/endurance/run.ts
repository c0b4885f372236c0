// npm run test:endurance: see test/README.md. Exit code 0 means that every load ran, every event happened and every
// check held.

import { randomInt } from 'node:crypto';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { formatCommand } from '../../src/chaos/format.js';
import type * as Session from '../../src/cli/commands/chaos/session.js';
import { cleanUpAll, temporaryDirectory } from '../e2e/processes.js';
import { buildLibrary } from '../integration/system-calls/injector.js';
import { buildOf, previousRelease, releases } from '../upgrade/builds.js';
import { copyPackage } from './build.js';
import { shopServices } from './deployments.js';
import { editsByMutant, loginTtlEdit } from './edits.js';
import { longForm, shortForm } from './forms.js';
import { nodeIds } from './nodes.js';
import { waitMsMax } from './rig.js';
import { EnduranceScenario } from './scenario.js';

const usage = `usage: npm run test:endurance -- [--short] [--seed N] [--out DIRECTORY] [--mutant ${Object.keys(editsByMutant).join('|')}]`;

function parseOptions() {
  try {
    const text = { type: 'string' } as const;
    const { values } = parseArgs({ options: { short: { type: 'boolean' }, seed: text, out: text, mutant: text } });
    const { seed = String(randomInt(2 ** 32)), mutant } = values;
    if (!/^\d+$/.test(seed) || Number(seed) >= 2 ** 32) throw new Error(`--seed ${seed} is not an integer below 2^32`);
    if (mutant !== undefined && !Object.hasOwn(editsByMutant, mutant)) throw new Error(`unknown mutant ${mutant}`);
    if (process.platform !== 'linux') throw new Error('the endurance test needs Linux');
    const stamp = new Date().toISOString().replace(/\D/g, '').slice(0, 14);
    const out = resolve(values.out ?? join('.kvorum', 'endurance', stamp));
    return { isShort: values.short === true, seed: Number(seed), out, mutant };
  } catch (error) {
    console.error(`${(error as Error).message}\n${usage}`);
    process.exit(2);
  }
}

async function run({ isShort, seed, out, mutant }: ReturnType<typeof parseOptions>): Promise<boolean> {
  const form = isShort ? shortForm : longForm;
  console.log(`building ${previousRelease} and a copy of this release`);
  const earlierBuild = await buildOf(releases[previousRelease]);
  const build = copyPackage([
    ...(isShort ? [loginTtlEdit(form.loginTtlMs)] : []),
    ...(editsByMutant[mutant ?? ''] ?? []),
  ]);
  const library = buildLibrary('cc', temporaryDirectory());
  const flags = [...(isShort ? ['--short'] : []), '--seed', String(seed), ...(mutant ? ['--mutant', mutant] : [])];
  const repeatCommand = `npm run test:endurance -- ${flags.join(' ')}`;
  const controller = new AbortController();
  const interrupt = (): void => controller.abort();
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, interrupt);
  const scenario = new EnduranceScenario({ form, seed, out, build, earlierBuild, library, repeatCommand, interrupt });
  process.env['SHOP_DIRECTORY'] = scenario.shopDirectory;
  process.env['SHOP_OPTIONS'] = JSON.stringify({ chaos: true, access: true });

  const node = (script: string, ...args: string[]): string[] => [process.execPath, join(build, script), ...args];
  const apps = [
    ...shopServices.map((name) => node('examples/shop/services/main.js', name)),
    ['python3', join(build, 'examples/shop/services/reviewer.py')],
    node('test/endurance/programs/billing.js'),
  ];
  const programs = {
    command: node('test/endurance/programs/customers.js'),
    appCommands: apps.map(formatCommand),
    checkCommand: formatCommand(node('examples/shop/test/check.js')),
    timeoutMs: waitMsMax,
  };
  // The session starts the nodes and load processes of the package that it is loaded from.
  const sessionUrl = pathToFileURL(join(build, 'dist/cli/commands/chaos/session.js')).href;
  const { runChaosSession } = (await import(sessionUrl)) as typeof Session;
  // One of the four clients uses the HTTP API.
  const sizes = { seconds: form.durationMs / 1_000, nodes: nodeIds.length, clients: 4, keys: 4 };
  const settings = { ...sizes, seed, faults: [], tls: true, out, programs, scenario };
  const { verdict, summaryLines } = await runChaosSession(settings, controller.signal);
  console.log(summaryLines.join('\n'));
  return (
    verdict.result === 'holds' && verdict.coverage.isEnough && verdict.checks.every(({ result }) => result === 'holds')
  );
}

const hasPassed = await run(parseOptions()).finally(cleanUpAll);
console.log(hasPassed ? 'the endurance test passed' : 'the endurance test FAILED');
// etcd3 keeps reconnecting a watch after its client is closed.
process.stdout.write('', () => process.exit(hasPassed ? 0 : 1));
