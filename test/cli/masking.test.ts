// Errors do not repeat the credentials in refused input.

import { inspect } from 'node:util';
import { afterEach, expect, test, vi } from 'vitest';
import { maskCredentials } from '../../src/base/credentials.js';
import { run } from '../../src/cli/main.js';
import { setMaskedInput } from '../../src/cli/terminal/masking.js';
import { connect } from '../../src/client/index.js';

afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  setMaskedInput([]);
  process.exitCode = undefined;
});

const addresses = [
  'ws://ada:hunter2@db:7401',
  'ada:hunter2@db:7401',
  'hunter2@db:7401',
  'redis://:hunter2,x@y/"z@db',
  'a:1,wss://ada:hunter2@db:7401',
  'wss://db:7401/?token=hunter2',
  `ws://ada:hunter2${'x'.repeat(200)}@db:7401`,
];

test.each(addresses)('connect does not repeat the password of %s', async (address) => {
  const given = [{ endpoints: [address] }, { endpoints: address }, address, {}];
  vi.stubEnv('KVORUM_ENDPOINTS', address);
  for (const options of given) {
    const error: unknown = await connect(options as never).catch((error: unknown) => error);
    expect(error).toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect(inspect(error)).not.toContain('hunter2');
  }
});

async function stderrOf(...argv: string[]): Promise<string> {
  vi.spyOn(process, 'on').mockReturnThis();
  for (const stream of [process.stdout, process.stderr]) vi.spyOn(stream, 'on').mockReturnThis();
  const write = vi.spyOn(process.stderr, 'write').mockClear().mockReturnValue(true);
  await run(argv);
  expect(process.exitCode).toBe(2);
  return write.mock.calls.map(([text]) => text).join('');
}

test.each(addresses)('a command does not repeat the password of %s', async (address) => {
  const outputs = [
    await stderrOf('count', '--endpoints', address),
    await stderrOf('count', '--json', `--endpoints=${address}`),
    await stderrOf('count', `--url=${address}`),
    await stderrOf('count', address),
    await stderrOf('txn', address),
  ];
  vi.stubEnv('KVORUM_ENDPOINTS', address);
  outputs.push(await stderrOf('count'));
  for (const output of outputs) expect(output).toMatch(/^(?!.*hunter2).*error/s);
});

test('a key that looks like a URL stays as it is in a corrected command', async () => {
  expect(await stderrOf('delete', '--prefix', 'https://example.com/@ada')).toContain(
    'kvorum delete --prefix https://example.com/@ada --literal-prefix',
  );
});

test.each([
  [`kvt_${'0'.repeat(16)}_${'a'.repeat(64)}`, 'kvt_0000000000000000_***'],
  [`kvorum-join.${'0'.repeat(16)}.x.${'a'.repeat(43)}`, 'kvorum-join.0000000000000000.x.***'],
  [`AGE-SECRET-KEY-1${'Q'.repeat(58)}`, 'AGE-SECRET-KEY-***'],
  ['eyJhbGc.eyJzdWI.c2ln', 'eyJhbGc.***'],
  [
    '-----BEGIN PRIVATE KEY-----\nMIGH\n-----END PRIVATE KEY-----',
    '-----BEGIN PRIVATE KEY-----***-----END PRIVATE KEY-----',
  ],
  ['users/ada@example.com', 'users/ada@example.com'],
  ['wss://db:7401', 'wss://db:7401'],
])('%j is shown as %j', (value, shown) => {
  expect(maskCredentials(value)).toBe(shown);
});
