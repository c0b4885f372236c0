// What the CLI refuses before any command runs: empty values, repeated options, and options without effect.

import { Command } from 'commander';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { benchOperations } from '../../src/cli/bench/load.js';
import { addBenchOptions } from '../../src/cli/bench/options.js';
import { createProgram, fullCommandName, runnableCommands } from '../../src/cli/main.js';
import { ignoreRulesByCommand } from '../../src/cli/terminal/option-rules.js';
import { tokenOptions } from '../../src/cli/terminal/token.js';

afterEach(() => void vi.unstubAllEnvs());

/** `""` stands for an empty word. */
async function parse(line: string): Promise<void> {
  const argv = line.split(' ').map((word) => (word === '""' ? '' : word));
  const program = await createProgram(argv, true);
  for (const command of runnableCommands(program)) command.action(() => undefined);
  await program.parseAsync(argv, { from: 'user' });
}

describe('an empty value', () => {
  test.each([
    ...['range', 'count', 'watch', 'export', 'diff 1', 'undo 1', 'mirror --to a:1'].flatMap((command) =>
      ['--prefix', '--start', '--end'].map((bound) => `${command} ${bound} ""`),
    ),
    ...['import a --prefix ""', 'du --prefix=', 'backup save --data-dir ""', 'scrub --node ""', 'export ""'],
    ...['access token list --user ""', 'watch ""', 'cert renew a ""', 'fault heal ""'],
  ])('is refused: %s', async (line) => {
    await expect(parse(line)).rejects.toThrow('is empty, perhaps because a shell variable is unset');
  });

  test('without quotes does not make the next option the value', async () => {
    for (const line of ['delete --start --json', 'export --prefix --timeout=5s', 'access explain read --end --json'])
      await expect(parse(line)).rejects.toThrow('is followed by the option --');
    for (const line of ['delete --start=--json', 'range --prefix --other']) await parse(line);
  });

  test.each(['delete --start "" --end b', 'delete --prefix ""', 'access explain read --prefix ""'])(
    'names --all: %s',
    async (line) => {
      await expect(parse(line)).rejects.toThrow('if you mean every key, give --all');
    },
  );

  test.each(['put k ""', 'elect e --value ""', 'lock l -- echo ""', 'access token create u --note ""'])(
    'is data: %s',
    async (line) => {
      await expect(parse(line)).resolves.toBeUndefined();
    },
  );
});

describe('a repeated option', () => {
  test.each([
    ['delete --prefix a/ --prefix $b/', "kvorum delete --prefix a/  or  kvorum delete --prefix '$b/'"],
    ['cert show --dir a --folder b', 'kvorum cert show --folder a  or  kvorum cert show --folder b'],
    ['put --ttl 1s --ttl 2s -- -k secret', 'kvorum put --ttl 1s -- -k <value>  or  kvorum put --ttl 2s -- -k <value>'],
    [
      'lock l --wait 1s --wait 0 -- a b',
      'kvorum lock l --wait 1s -- <command>  or  kvorum lock l --wait 0 -- <command>',
    ],
    ['start --token a --token b', 'kvorum start --token <token>'],
  ])('is refused with a command for each value: %s', async (line, corrected) => {
    await expect(parse(line)).rejects.toSatisfy(({ message }: Error) => message.endsWith(`as in: ${corrected}`));
  });

  test.each([
    'delete --prefix a/ --prefix a/ --json --json',
    'revert --prefix a/ --prefix b/ --from 1',
    'access user put u --role a --role b --limit leases=1 --limit streams=2',
    'cert node n1 --host a --host b',
  ])('is accepted if no value is lost: %s', async (line) => {
    await expect(parse(line)).resolves.toBeUndefined();
  });
});

describe('an option without effect', () => {
  test.each([
    ['export --from-backup b --endpoints a:1 --timeout 1s f', /^--endpoints .*: kvorum export f --from-backup b$/],
    ['export --identity k', '--identity has no effect without --from-backup'],
    ['backup save --data-dir d --endpoints a:1', '--endpoints has no effect with --data-dir'],
    ['import f --etcd-password secret', /without --etcd-user; .*: kvorum import f$/],
    ['ttl k --guard l@1', '--guard has no effect without --set or --remove'],
    ['lock l --show --ttl 5s', '--ttl has no effect with --show'],
    ['elect e --observe --ttl 5s', '--ttl has no effect with --observe'],
    ['fault heal --data-dir d --endpoints a:1', '--endpoints has no effect with --data-dir'],
    ['sim --replay 1 --workers 1', '--workers has no effect with --replay'],
    ['chaos --command-timeout 1s', '--command-timeout has no effect without --check or a command'],
    ['bench --endpoints a:1 --nodes 3', '--nodes has no effect on a running cluster'],
    ['bench --reads 50', '--reads has no effect unless --ops includes mixed'],
    ['bench --total 10 --seconds 1', '--seconds has no effect with --total'],
    ['bench --rounds 2', '--rounds has no effect without --failover'],
    ['bench --failover --rate 20', '--rate has no effect with --failover'],
    ['bench --failover --ops get', '--ops has no effect with --failover, unless it includes lease'],
    ['bench --failover --value-bytes 1,2', '--value-bytes has no effect after its first size'],
  ])('is refused: %s', async (line, message) => {
    await expect(parse(line)).rejects.toThrow(message);
  });

  test.each([
    'export --from-backup b',
    'backup save --data-dir d',
    'import f',
    'ttl k',
    'get k --endpoints b:1',
    'bench --ops put,mixed --reads 50 --total 10',
    'bench --failover --ops lease --rounds 2 --keys 10 --value-bytes 10',
  ])('is not a variable that another command needs, or that a flag overrides: %s', async (line) => {
    vi.stubEnv('KVORUM_ENDPOINTS', 'a:1').stubEnv('KVORUM_ETCD_PASSWORD', 'p').stubEnv('KVORUM_GUARD', 'l@1');
    await expect(parse(line)).resolves.toBeUndefined();
  });

  test('is named correctly in every rule', async () => {
    const commands = runnableCommands(await createProgram());
    for (const [name, rules] of Object.entries(ignoreRulesByCommand)) {
      const options = commands.find((command) => fullCommandName(command) === name)?.options ?? [];
      const names = rules.flatMap((rule) => rule.names);
      expect(options.map((option) => option.attributeName())).toEqual(expect.arrayContaining(names));
    }
  });
});

test('a token and a token file contradict each other', () => {
  vi.stubEnv('KVORUM_TOKEN', 'a').stubEnv('KVORUM_TOKEN_FILE', 'b');
  expect(() => tokenOptions()).toThrow('KVORUM_TOKEN and KVORUM_TOKEN_FILE are both set');
});

test('the help of bench --ops names every operation', () => {
  const command = new Command();
  addBenchOptions(command);
  const help = command.options.find(({ long }) => long === '--ops')?.description;
  for (const operation of benchOperations) expect(help).toMatch(new RegExp(`[:,] ${operation}\\b`));
});
