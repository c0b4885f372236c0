// How arguments and environment variables reach a command. No command runs here.

import type { OptionValues } from 'commander';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { runnableCommands, createProgram, fullCommandName } from '../../src/cli/main.js';
import { normalizeEnvironment } from '../../src/cli/terminal/environment.js';

afterEach(() => void vi.unstubAllEnvs());

async function parse(...argv: string[]): Promise<{ args: string[]; options: OptionValues }> {
  const program = await createProgram(argv, true);
  let parsed = { args: [] as string[], options: {} };
  for (const command of runnableCommands(program)) {
    command.configureOutput({ writeOut: () => undefined });
    command.action(() => void (parsed = { args: command.args, options: command.opts() }));
  }
  await program.parseAsync(argv, { from: 'user' });
  return parsed;
}

describe('an argument that starts with a hyphen', () => {
  test.each([['put k -Version2'], ['put k -V'], ['get -V'], ['lock job node --version']])(
    'is not taken for --version: %s',
    async (line) => {
      await expect(parse(...line.split(' '))).rejects.toMatchObject({ code: 'commander.unknownOption' });
    },
  );

  test.each([['put k -h'], ['lock job ls --help']])(
    'does not end in success if it prints the help: %s',
    async (line) => {
      await expect(parse(...line.split(' '))).rejects.toThrow('printed its help and did not run');
    },
  );

  test('is taken after --, and as the value of an option', async () => {
    expect((await parse('put', '--', 'k', '-Version2')).args).toEqual(['k', '-Version2']);
    expect((await parse('range', '--prefix', '-V')).options['prefix']).toEqual(Buffer.from('-V'));
  });

  test('asks for the help if it stands alone', async () => {
    await expect(parse('put', '--help')).rejects.toMatchObject({ exitCode: 0 });
  });
});

describe('an alias', () => {
  test.each([
    ['sim --min-coverage', 'sim --floors', { floors: true }],
    ['chaos --min-coverage', 'chaos --floors', { floors: true }],
    ['lock a --permits 2', 'lock a --places 2', { places: 2 }],
    ['lease keep-alive 7 --once', 'lease keep 7 --once', { once: true }],
    ['cert show --dir d', 'cert show --folder d', { folder: 'd' }],
    ['cert init shop --dir=d', 'cert init shop --folder=d', { folder: 'd' }],
  ])('%s means the same as %s', async (alias, original, options) => {
    const parsed = await parse(...alias.split(' '));
    expect(parsed.options).toMatchObject(options);
    expect(parsed).toEqual(await parse(...original.split(' ')));
  });

  test.each([
    ['sim', /--floors [^]*also --min-coverage/],
    ['chaos', /--floors [^]*also --min-coverage/],
    ['lock', /--places <count> [^]*also --permits/],
    ['lease keep', /keep\|keep-alive/],
    ['cert init', /--folder <directory> [^]*also --dir/],
  ])('is listed beside the original in the help of %s', async (name, spellings) => {
    const commands = runnableCommands(await createProgram(name.split(' ')));
    const help = commands.find((command) => fullCommandName(command) === name)?.helpInformation();
    expect(help?.replace(/\s+/g, ' ')).toMatch(spellings);
  });
});

describe('a bare number', () => {
  test('is milliseconds in --timeout, KVORUM_TIMEOUT and --consistency', async () => {
    const minuteMs = 60_000;
    vi.stubEnv('KVORUM_TIMEOUT', '60000');
    expect((await parse('get', 'k', '--consistency', '250')).options).toMatchObject({
      timeout: minuteMs,
      consistency: { maxStalenessMs: 250 },
    });
    expect((await parse('bench', '--timeout', '1500')).options['timeout']).toBe(1_500);
  });

  test('is rejected as a TTL', async () => {
    await expect(parse('put', 'k', 'v', '--ttl', '30')).rejects.toThrow('It needs a unit');
  });
});

describe('a boolean variable', () => {
  test.each([
    ['true', true],
    ['1', true],
    ['YES', true],
    ['on', true],
    ['false', false],
    ['False', false],
    ['0', false],
    ['no', false],
    ['off', false],
  ])('is parsed: %s', async (value, expected) => {
    vi.stubEnv('KVORUM_INSECURE', value);
    expect((await parse('start')).options['insecure']).toBe(expected);
  });

  test('is rejected if it is neither true nor false', async () => {
    vi.stubEnv('KVORUM_INSECURE', 'never');
    await expect(parse('start')).rejects.toThrow(/^KVORUM_INSECURE must be one of true, .*, not "never"$/);
  });

  test('is overridden by the flag', async () => {
    vi.stubEnv('KVORUM_INSECURE', 'false');
    expect((await parse('start', '--insecure')).options['insecure']).toBe(true);
  });
});

test('an empty variable is unset, unless it carries data or belongs to another program', () => {
  const kept = { KVORUM_NODE: 'n1', KVORUM_VALUE: '', OTHER: '' };
  const environment = { ...kept, KVORUM_INSECURE: '', KVORUM_TIMEOUT: '', KVORUM_DATA_DIR: '\r' };
  normalizeEnvironment(environment);
  expect(environment).toStrictEqual(kept);
});
