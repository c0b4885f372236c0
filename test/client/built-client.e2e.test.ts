// Runs the built client in a separate process, and checks its documentation.

import { afterEach, describe, expect, test } from 'vitest';
import { TinyServer } from './tiny-server.js';
import { compileErrorsOf } from '../e2e/compile-examples.js';
import { blocksOf, readPage, root } from '../e2e/doc-examples.js';
import { cleanUpAll, onCleanup, startProgram } from '../e2e/processes.js';
import { runExamples } from '../e2e/run-examples.js';

afterEach(cleanUpAll);

test('with allowExitOnIdle a process exits without close, but only after its calls complete', async () => {
  const server = await new TinyServer().start();
  onCleanup(() => server.stop());
  // Nothing listens on the second endpoint. Reconnect attempts must not keep the process alive either.
  const code = `
    import { connect } from 'kvorum';
    const endpoints = ['${server.endpoint}', '127.0.0.1:1'];
    const kv = await connect({ endpoints, allowExitOnIdle: true });
    await Promise.all(['a', 'b'].map((key) => kv.put(key, 'x')));
    console.log((await kv.get('a')).text());
    if (process.argv.includes('close')) await kv.close().then(() => console.log('closed'));
  `;
  for (const [args, output] of [
    [[], 'x\n'],
    [['close'], 'x\nclosed\n'],
  ] as const) {
    const program = ['--input-type=module', '--eval', code, ...args];
    const result = await startProgram(process.execPath, program, { cwd: root }).result;
    // Exit code 13 would mean that the process exited during a top-level await.
    expect(result).toMatchObject({ code: 0, stdout: output, stderr: '' });
  }
});

test('the examples of docs/guides/transactions.md run as one program with the expected output', async () => {
  const [orders = '', ...others] = await runExamples('guides/transactions.md');
  // Any two of the three orders may succeed.
  expect(orders.match(/true/g)).toHaveLength(2);
  expect(others).toEqual(['0 2', 'true 4', 'false users/42 1', '2 true', '6', '24 7', 'CONFLICT true']);
});

test('the examples of docs/guides/history.md run as one program with the expected output', async () => {
  expect(await runExamples('guides/history.md')).toEqual([
    '2 deleted',
    '1 20',
    '0 10',
    'config/limit 10 20',
    '2 Grace',
    'number',
    'COMPACTED 30',
  ]);
});

test('the examples of docs/guides/watch.md run as one program with the expected output', async () => {
  expect(await runExamples('guides/watch.md')).toEqual([
    '1 put users/1 Ada undefined',
    '3 put users/2 Grace undefined',
    '3 delete users/1 undefined Ada',
    'Grace Alan true',
    'delete users/2 false',
    '1 0',
    '2 Edsger users/3,users/4',
    'users/4 Edsger',
  ]);
});

test('the examples of docs/guides/collections.md run as one program with the expected output', async () => {
  expect(await runExamples('guides/collections.md')).toEqual([
    'Ada 0',
    'put users/43: age: Too small: expected number to be >=0',
    '42 Ada 37',
    '44 Grace 37',
    'Grace undefined',
    '2 Grace',
    expect.stringMatching(/^true read users\/45: the stored value does not fit the schema: age: /),
    'Ada',
    'Grace',
    '45 INVALID_VALUE',
    '{"age":37,"roles":[],"name":"Ada Byron"}',
    'Ada King',
    'Ada Lovelace',
    expect.stringMatching(/^read users\/42: .* it has version 2, but this collection supports versions up to 1$/),
  ]);
});

test('the examples of docs/guides/indexes.md run as one program with the expected output', async () => {
  expect(await runExamples('guides/indexes.md')).toEqual([
    'Ada',
    'email 42',
    '2 1 undefined',
    '1',
    'Ada 2',
    '1',
    '1 [] []',
  ]);
});

test('the types of index keys are inferred', () => {
  const [declarations] = blocksOf(readPage('guides/indexes.md'), 'ts');
  const mistakes = [
    "users.getBy('email', 7)",
    "orders.getBy('user', ['42', new Date()])",
    "orders.page('total')",
    "orders.countBy('user', { equals: ['42'], prefix: '2026' })",
    "kv.collection('a/', User).indexed('b/', { word: { keys: (user) => user.name.split(' ') } }).page('word', { equals: [7] })",
    "orders.page('status', { equals: ['lost'] })",
    "orders.page('user', { equals: ['42'], start: '2026' })",
    "orders.page('user', { start: new Date() })",
    "kv.collection('a/', User).indexed('b/', { name: { key: (user) => user.name } })",
  ];
  const lines = mistakes.map((call) => `// @ts-expect-error\n${call};`);
  expect(compileErrorsOf([[declarations, 'void KvorumError;', ...lines].join('\n')])).toEqual([]);
});

test('the examples of docs/guides/leases.md run as one program with the expected output', async () => {
  expect(await runExamples('guides/leases.md')).toEqual([
    "true [ 'services/mail/1' ]",
    '0',
    "[ '10.0.0.7:25' ]",
    'null',
    '1 1',
  ]);
});

test('the examples of docs/guides/locks.md run with the expected output', async () => {
  expect(await runExamples('guides/locks.md')).toEqual([
    'done',
    '9 left',
    'true 7 left',
    'TIMEOUT true',
    'true',
    '10.0.0.7:8080 true',
    'both have arrived',
  ]);
});

describe('docs/guides/client.md', () => {
  test('its examples compile and run as one program with the expected output', async () => {
    expect(await runExamples('guides/client.md')).toEqual([
      'Ada true',
      'Grace 3',
      'users/41 users/42',
      'conflict, current value: Ada',
      'Ada',
      '1 1',
      'undefined',
      '{"left":9,"orders":["order-7"]}',
      'FUTURE_REVISION none false',
    ]);
  });
});
