// Which options of `kvorum bench` a run does not use.

import { Command } from 'commander';
import { expect, test } from 'vitest';
import { addBenchOptions, unusedOptionWarnings } from '../../src/cli/bench/options.js';
import { benchOperations } from '../../src/cli/bench/load.js';

function parse(line: string): Command {
  const command = new Command().exitOverride();
  addBenchOptions(command);
  return command.parse(line.split(' '), { from: 'user' });
}

test.each([
  ['--endpoints 127.0.0.1:7001 --nodes 3', '--nodes has no effect with --endpoints'],
  ['--endpoints 127.0.0.1:7001 --data-dir data', '--data-dir has no effect with --endpoints'],
  ['--reads 50', '--reads has no effect unless --ops includes mixed'],
  ['--total 10 --seconds 1', '--seconds has no effect with --total'],
  ['--rounds 2', '--rounds has no effect without --failover'],
  ['--failover --warm-up 2', '--warm-up has no effect with --failover'],
  ['--failover --ops get', '--ops has no effect with --failover, unless it includes lease'],
  ['--failover --clients 100', '--clients has no effect on the number of writers with --failover'],
  ['--failover --value-bytes 1,2', '--value-bytes has no effect after its first size with --failover'],
  ['--failover --rate 20', '--rate has no effect with --failover'],
])('%s gets a warning', (line, warning) => {
  expect(unusedOptionWarnings(parse(line))).toEqual([warning]);
});

test.each([
  '--endpoints 127.0.0.1:7001',
  '--nodes 5 --data-dir data --seconds 1 --warm-up 0',
  '--ops put,mixed --reads 50 --total 10',
  '--failover --ops lease',
  '--failover --rounds 2 --keys 10 --value-bytes 10',
])('%s gets no warning', (line) => {
  expect(unusedOptionWarnings(parse(line))).toEqual([]);
});

test('the help of --ops names every operation', () => {
  const help = parse('--json').options.find(({ long }) => long === '--ops')?.description;
  for (const operation of benchOperations) expect(help).toMatch(new RegExp(`[:,] ${operation}\\b`));
});
