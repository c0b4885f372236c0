// Runs the shop under `kvorum chaos`: four services, customers who place orders, and an audit of the result.
// Options after `--` go to `kvorum chaos`.

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

const usage =
  'usage: node examples/shop/shop.js [--chaos | --restarts N] [--access] [--seconds N] [--verbose] [-- options of kvorum chaos]';
const secondsMax = 3_600;
const restartsMax = 1_000;
/** The longest run of `kvorum chaos`. The customers end it as soon as the restarts are done. */
const chaosSecondsMax = 10_800;

function parseOptions() {
  const flag = { type: 'boolean', default: false };
  try {
    const { values, positionals } = parseArgs({
      allowPositionals: process.argv.includes('--'),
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
    if (!values.help) return { ...values, seconds, restarts, chaosOptions: positionals };
    console.log(usage);
    process.exit(0);
  } catch (error) {
    console.error(`${error.message}\n${usage}`);
    process.exit(2);
  }
}

const options = parseOptions();
const { chaos, access, seconds, restarts, chaosOptions } = options;
const path = (name) => fileURLToPath(new URL(name, import.meta.url));
const node = (script) => `"${process.execPath}" "${path(script)}"`;
const python = ['python3', 'python'].find((name) => /^Python 3/.test(spawnSync(name, ['--version']).stdout ?? ''));
if (python === undefined) console.error('Python 3 was not found, so no large payment will be approved');
const args = [
  ...['--seconds', String(restarts > 0 ? chaosSecondsMax : Math.max(5, Math.ceil(seconds)))],
  ...(chaos ? [] : ['--faults', restarts > 0 ? 'app-restart' : 'none']),
  ...(access ? ['--tls'] : []),
  ...['user', 'order', 'inventory', 'payment'].flatMap((name) => ['--app', `${node('services/main.js')} ${name}`]),
  ...(python === undefined ? [] : ['--app', `${python} "${path('services/reviewer.py')}"`]),
  ...['--check', node('test/check.js'), '--command-timeout', '3m', '--clients', '1'],
  ...chaosOptions,
  ...['--', process.execPath, path('test/load.js')],
];

const directory = mkdtempSync(join(tmpdir(), 'kvorum-shop-'));
const env = {
  ...process.env,
  SHOP_DIRECTORY: directory,
  SHOP_OPTIONS: JSON.stringify(options),
};
const run = spawn(process.execPath, [path('../../bin/kvorum.js'), 'chaos', ...args], { env, stdio: 'inherit' });
// Ctrl-C reaches `kvorum chaos` from the terminal.
process.on('SIGINT', () => undefined);
process.on('SIGHUP', () => undefined);
process.on('SIGTERM', () => run.kill());
const [code] = await once(run, 'exit');
rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
process.exit(code ?? 1);
