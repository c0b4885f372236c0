// The guides to logs, discovery and migrations, and the commands for the kit, against real nodes.

import { execFileSync } from 'node:child_process';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { z } from 'zod';
import { Fatal, log, migrate, service, task } from '../../src/kit/index.js';
import { until } from '../waiting.js';
import { cleanUpAll, runCommand, startSingleNode, type TestCluster } from './processes.js';
import { runExamples } from './run-examples.js';

let running: TestCluster;
beforeAll(async () => {
  running = await startSingleNode();
});
afterAll(cleanUpAll);

const run = (line: string) => runCommand(line.split(' '), { environment: running.environment });

async function linesOf(line: string): Promise<string[]> {
  const { code, stdout, stderr } = await run(line);
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  return stdout.split('\n').slice(0, -1);
}

const jsonOf = async (line: string): Promise<unknown[]> =>
  (await linesOf(`${line} --json`)).map((text) => JSON.parse(text) as unknown);

test.for([
  [
    'kit',
    [
      'a passing failure',
      'true 250',
      '{ allowed: true, remaining: 1, retryAfterMs: 0 }',
      'false true',
      '10.0.0.5:8080',
      "[ 'north' ]",
      '[]',
      'default-currency,lower-case-emails',
      '2',
      '0',
      'ada@example.com',
    ],
  ],
  ['events', ['1 tea', '2 post', 'the stream is at 2', '6 0', '4 x coffee', '{ seconds: 300n }', '2']],
] as const)('the examples of guides/%s.md print what they say', async ([page, lines]) => {
  expect(await runExamples(`guides/${page}.md`, running.cluster.endpoints)).toEqual(lines);
});

test('kvorum log lists events and followers, skips and forgets', async () => {
  const events = log(running.client, 'cli/', {
    Said: { schema: z.string(), version: 2, upgrade: String },
    Sent: { schema: z.instanceof(Uint8Array), codec: 'raw' },
  });
  const output = await events.append('a\tb', [{ type: 'Said', data: 'hello' }], { expected: 0 });
  const sent = await events.publish({ type: 'Sent', data: Uint8Array.of(255) });
  expect(await jsonOf('log events cli/')).toMatchObject([
    { position: output.position, type: 'Said', stream: 'a\tb', version: 1, schemaVersion: 2, data: 'hello' },
    { ...sent, rawBase64: '/w==' },
  ]);
  const [oldest = '', ...rest] = await linesOf('log events cli/ --limit 1');
  expect([oldest.split('\t').slice(2, 6), rest]).toEqual([[output.ids[0], 'Said', 'a\\tb', '1'], []]);

  await using follower = events.follow('f', { Said: () => Promise.reject(new Error('two\nlines')) });
  follower.on('error', () => undefined);
  const { id } = await until(async () => (await follower.status()).blocked, 'a blocked follower');
  expect(await linesOf('log followers cli/')).toEqual([`f\tfollow\tblocked\t-\t2\t${id}\tError: two\\nlines`]);
  expect(await jsonOf(`log skip cli/ f ${id}`)).toEqual([{ follower: 'f', skipped: id }]);
  await follower.reached(sent.position);
  expect(await jsonOf('log followers cli/')).toMatchObject([{ name: 'f', lag: 0, position: sent.position }]);
  expect(await linesOf('log forget cli/ f')).toEqual(['forgot f']);
  expect(await run('log forget cli/ f')).toMatchObject({ code: 3 });
  expect(await run('log events cli')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('end in a separator'),
  });
});

test('kvorum log sets a retention, trims, and takes the trim back', async () => {
  const { client } = running;
  await client.batch([{ putStamped: 'aged/e/', value: '{"id":"old","type":"Said","timeMs":0}\n""' }]);
  await log(client, 'aged/', { Said: z.string() }).publish({ type: 'Said', data: 'new' });
  expect(await run('log retention aged/ 12m')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(
      'aged/ would keep its events for 12 minutes instead of forever; 1 published event and 0 finished streams are due for deletion now; to delete them, run: kvorum log retention aged/ 12m --yes\n',
    ),
  });
  expect(await linesOf('log retention aged/')).toEqual(['forever']);
  const { revision } = await client.getWithRevision('aged/about');
  expect(await run('log retention aged/ 36500d')).toMatchObject({ code: 0, stdout: '36500d\n' });
  const stated = expect.stringContaining('for 90 days instead of for 36500 days') as string;
  expect(await run('log retention aged/ 90d --yes')).toMatchObject({ code: 0, stdout: '90d\n', stderr: stated });
  expect(await jsonOf('log retention aged/')).toEqual([{ retentionMs: 90 * 86_400_000 }]);
  expect(await jsonOf('log trim aged/')).toEqual([{ remaining: 1 }]);
  expect(await run('log retention aged/ forever --json')).toMatchObject({ code: 0, stdout: '{"retentionMs":null}\n' });
  const late = await client.getWithRevision('aged/about');
  expect(await run(`log untrim aged/ --from ${late.revision}`)).toMatchObject({
    code: 0,
    stdout: 'restored 0 published events and 0 streams\n',
    stderr: expect.stringContaining('give an earlier --from while the history lasts'),
  });
  expect(await linesOf(`log untrim aged/ --from ${revision}`)).toEqual(['restored 1 published event and 0 streams']);
  expect(await run('log retention aged/ 5m')).toMatchObject({ code: 2, stderr: expect.stringContaining('from 10m') });
  expect([(await run('log retention typo/ 1d')).code, await client.count({ prefix: 'typo/' })]).toEqual([3, 0]);
});

test('kvorum log discard-partial runs as the error of an append prints it', async () => {
  const { client } = running;
  const [prefix, stream] = ["-it's/", '-a b\n$c'];
  const events = log(client, prefix, { Said: z.string() });
  const append = () => events.append(stream, [{ type: 'Said', data: '' }], { expected: 0 });
  await append();
  await client.put(`${prefix}s/${stream}\0${'0'.repeat(12)}`, '{"id":"","type":"","timeMs":0}\n');
  const message = await append().then(String, (error: Error) => error.message);
  const printed = /kvorum (log discard-partial .*)/.exec(message)?.[1];
  const words = execFileSync('sh', ['-c', `printf '%s\\0' ${printed}`], { encoding: 'utf8' }).split('\0');
  const discard = () => runCommand(words.slice(0, -1), { environment: running.environment });
  expect(await discard()).toMatchObject({ code: 0, stdout: expect.stringContaining('deleted 1 event') as string });
  await append();
  expect(await discard()).toMatchObject({ code: 4, stderr: expect.stringContaining('is not partial') as string });
});

test('kvorum task lists, retries, cancels and discards', async () => {
  const jobs = task(running.client, 'jobs/', { input: z.number() });
  const worker = jobs.work(() => Promise.reject(new Fatal('broken'))).on('error', () => undefined);
  for (const id of ['a', 'b']) await expect((await jobs.start(1, { id })).result()).rejects.toThrow('broken');
  await worker.close();
  const dead = { state: 'dead', error: { message: 'broken' } };
  expect(await jsonOf('task list jobs/')).toMatchObject([
    { id: 'a', ...dead },
    { id: 'b', ...dead },
  ]);
  expect(await jsonOf('task retry jobs/ a')).toMatchObject([{ id: 'a', state: 'ready' }]);
  expect(await run('task discard jobs/ a')).toMatchObject({
    code: 4,
    stderr: expect.stringContaining('a is ready'),
  });
  expect(await jsonOf('task cancel jobs/ a')).toMatchObject([{ state: 'cancelled' }]);
  expect(await jsonOf('task discard jobs/ b')).toMatchObject([{ state: 'discarded' }]);
  expect(await linesOf('task list jobs/ --state cancelled')).toEqual([expect.stringMatching(/^a\tcancelled\t/)]);
  expect(await run('task retry jobs/ c')).toMatchObject({ code: 3 });
});

test('kvorum task names a blocker as its commands take it, and shows a pending cancellation', async () => {
  const jobs = task(running.client, 'blocked/', { input: z.string() });
  const worker = jobs.work((input, { sleep }) =>
    input === 'fail' ? Promise.reject(new Fatal('broken')) : sleep('night', 86_400_000),
  );
  worker.on('error', () => undefined);
  await expect((await jobs.start('fail', { id: 'a/1', key: 'k' })).result()).rejects.toThrow('broken');
  await jobs.start('fail', { id: 'next', key: 'k' });
  const sleeper = await jobs.start('sleep', { id: 'sleeper' });
  await until(async () => (await sleeper.status())?.waitingFor, 'the sleep');
  await worker.close();
  expect(await linesOf('task show blocked/ next')).toEqual(
    expect.arrayContaining(['  queue       blocked/', '  task        a/1']),
  );
  expect((await run('task cancel blocked/ a/1')).stderr).toContain('a dead one can be discarded');
  expect(await linesOf('task cancel blocked/ sleeper')).toEqual([expect.stringMatching(/^sleeper\t.*\tCancelling$/)]);
});

/** Leaves a dead saga for each id. Its step `mail` was not undone, but the step before it was. */
async function failSagas(prefix: string, ids: readonly string[]): Promise<void> {
  const sagas = task(running.client, prefix, { input: z.string() });
  const worker = sagas.work(async (input, { step }) => {
    await step('hold', { run: () => 7, undo: () => undefined });
    await step('mail', { run: () => 'sent' });
    await step(input.endsWith('a') ? 'ship' : 'pay', {
      run: () => Promise.reject(new Fatal(`no ${input}`, { cause: new Error('red\u001b[31m\nstate  forged') })),
    });
  });
  worker.on('error', () => undefined);
  for (const id of ids) await expect((await sagas.start(`order ${id}`, { id })).result()).rejects.toThrow();
  await worker.close();
}

test('kvorum task pauses, limits and resumes a queue, and sends a message', async () => {
  const orders = task(running.client, 'paused/', { input: z.string() });
  expect(await run('task pause paused/')).toMatchObject({
    code: 0,
    stdout: 'paused; running 0, ready 0, workers 0\n',
    stderr: 'warning: paused/ has no tasks and no workers; check the prefix\n',
  });
  const worker = orders.work((_, { receive }) => receive('approval', { timeoutMs: 3_600_000 }));
  const handle = await orders.start('x', { id: 'a' });
  expect(await linesOf('task send paused/ a approval {"by":"ada"}')).toEqual(['sent']);
  expect(await run('task send paused/ b approval')).toMatchObject({ code: 3 });
  expect(await run('task limit paused/ --starts 5')).toMatchObject({ code: 2 });
  expect(await jsonOf('task limit paused/ --running 2')).toMatchObject([{ isPaused: true, counts: { ready: 1 } }]);
  expect(await linesOf('task resume paused/')).toEqual([expect.stringMatching(/^active, at most 2 running; /)]);
  expect(await handle.result()).toEqual({ by: 'ada' });
  await worker.close();
});

test('kvorum task lists, limits, pauses, cancels and purges a group', async () => {
  const hooks = task(running.client, 'hooks/', { input: z.string() });
  await hooks.start('x', { id: 'a', group: 'acme', priority: 3 });
  await hooks.start('x', { id: 'b', group: 'other' });
  expect(await linesOf('task list hooks/ --group acme')).toEqual([expect.stringMatching(/^a\tready\t.*\tacme\t3$/)]);
  expect(await linesOf('task show hooks/ a')).toEqual(
    expect.arrayContaining(['group         acme', 'priority      3']),
  );
  expect(await linesOf('task limit hooks/ --per-group --running 2')).toEqual([
    'active, at most 2 running in each group; running 0, ready 2, workers 0',
  ]);
  expect(await linesOf('task pause hooks/ --group acme')).toEqual([
    'paused, at most 2 running; running 0, ready 1, workers 0',
  ]);
  for (const line of ['cancel hooks/', 'cancel hooks/ b --group acme', 'purge hooks/'])
    expect(await run(`task ${line}`)).toMatchObject({ code: 2 });
  expect(await linesOf('task cancel hooks/ --group acme')).toEqual(['cancelled 1']);
  expect(await linesOf('task purge hooks/ --group acme')).toEqual(['purged 1']);
  expect(await hooks.counts()).toMatchObject({ ready: 1, ended: 0 });
});

test('kvorum task shows why a saga failed, and pages and changes dead letters', async () => {
  await failSagas('sagas/', ['a', 'b', 'c']);
  const shown = (await linesOf('task show sagas/ a --max-length 4')).join('\n');
  expect(shown).toMatch(/^input +"ord \(cut short, 9 bytes in all\)\nstep 1 +hold: undone$/m);
  expect(shown).toMatch(/^failed step +ship\nerror +Fatal: no order a\n +at .*kit-log\.test/m);
  expect(shown).toMatch(/^caused by +Error: red\\x1b\[31m\\nstate {2}forged$/m);
  expect(await jsonOf('task show sagas/ b')).toMatchObject([{ input: { text: '"order b"' }, failedStep: 'pay' }]);
  expect(await jsonOf('task list sagas/ --state dead --after a --limit 1')).toMatchObject([{ id: 'b' }]);
  expect(await run('task list sagas/ --after a')).toMatchObject({ code: 2 });

  expect(await jsonOf('task discard-dead sagas/ --failed-step ship --dry-run')).toMatchObject([{ id: 'a' }]);
  expect(await run('task retry-dead sagas/ --failed-step pay')).toMatchObject({
    code: 4,
    stdout: 'retried 0\n',
    stderr: expect.stringContaining('2 of the selected tasks'),
  });
  expect(await linesOf('task retry-dead sagas/ --steps keep --limit 1')).toEqual([
    'retried 1; continue with --after a',
  ]);
  expect(await linesOf('task discard-dead sagas/ --error-contains c')).toEqual(['discarded 1']);
  expect(await jsonOf('task retry sagas/ b --steps repeat')).toMatchObject([{ state: 'ready' }]);
});

test('the HTTP API shows why a saga failed, and pages and changes dead letters', async () => {
  await failSagas('web/', ['a', 'b', 'c']);
  async function send(path: string, body?: object): Promise<unknown> {
    const post = body && {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ prefix: 'web/', ...body }),
    };
    return (await fetch(`http://${running.cluster.endpoints[0]}/v1/kit/${path}`, post)).json();
  }
  expect(await send('task?prefix=web/&id=a&charactersMax=4')).toMatchObject({
    task: {
      failedStep: 'ship',
      error: { stack: expect.stringContaining('kit-log.test'), cause: { name: 'Error' } },
    },
    input: { text: '"ord', isTruncated: true },
    stepReports: [{ state: 'undone' }, { name: 'mail', result: { text: '"sent"' } }, { name: 'ship' }],
  });
  expect(await send('dead-letters?prefix=web/&after=a&limit=1')).toMatchObject({
    tasks: [{ id: 'b' }],
    next: 'b',
  });
  expect(await send('dead-letters', { action: 'retry', limit: 1_001 })).toMatchObject({ status: 400 });
  expect(await send('dead-letters', { action: 'retry', limit: 2 })).toMatchObject({ refused: 2, next: 'b' });
  expect(await send('task', { action: 'retry', id: 'b', steps: 'keep' })).toEqual({});
  expect(await send('dead-letters', { action: 'discard', failedStep: 'ship' })).toMatchObject({ changed: 1 });
  expect(await send('dead-letters', { action: 'retry', steps: 'repeat' })).toMatchObject({ changed: 1 });
  expect(await send('dead-letters?prefix=web/')).toEqual({ tasks: [] });
});

test('kvorum service list and kvorum migration status show the stored state', async () => {
  const instance = { address: 'host:80', meta: { zone: 1 } };
  await using registration = await service(running.client, 'cli-services/web/').register(instance, {
    ttlMs: 600_000,
  });
  expect(await jsonOf('service list cli-services/')).toEqual([
    { service: 'cli-services/web/', id: registration.id, ...instance, ttlMs: 600_000 },
  ]);
  const list = [
    { id: 'a', up: () => undefined },
    { id: 'b', up: () => Promise.reject(new Error('broken')) },
  ];
  await expect(migrate(running.client, 'cli-migrations/', list)).rejects.toThrow('broken');
  expect(await jsonOf('migration status cli-migrations/')).toMatchObject([
    { id: 'a', state: 'applied' },
    { id: 'b', state: 'failed', error: { message: 'broken' } },
  ]);
});

test('kvorum kit overview warns of a given prefix below which it finds nothing', async () => {
  await task(running.client, 'spelled/', { input: z.string() }).start('');
  const { code, stdout, stderr } = await run('kit overview spelled/ speled/');
  expect([code, stdout]).toEqual([0, expect.stringMatching(/^speled\/ +queue +0/m)]);
  expect(stderr.match(/below \S+ check its spelling/g)).toEqual(['below speled/; check its spelling']);
});

test('kvorum kit overview finds what needs an operator, and task discard --force ends it', async () => {
  const jobs = task(running.client, 'trouble/deep/', { input: z.string() });
  const worker = jobs.work(async (input, { step, sleep }) => {
    if (input === 'fails') throw new Fatal('declined');
    await step('reserve', { run: () => 1, undo: () => undefined });
    await sleep('rest', 3_600_000);
  });
  worker.on('error', () => undefined);
  for (const [id, key, state] of [
    ['fails', 'k', 'dead'],
    ['next', 'k', 'waiting'],
    ['sleeps', undefined, 'delayed'],
  ] as const) {
    const handle = await jobs.start(id, { id, key });
    await until(async () => (await handle.status())?.state === state, `${id} to be ${state}`);
  }
  await worker.close();
  await jobs.handle('sleeps').send('note', 'hello');
  // More keys than one page of the search, before the queue's directory.
  await running.client.batch(
    Array.from({ length: 150 }, (_, n) => ({ put: `trouble/${n % 2 ? 'a/' : 'b'}${n}`, value: '' })),
  );
  const table = await linesOf('kit overview');
  expect(table[0]).toMatch(
    /^prefix +kind +ready +stuck +dead +blocked +oldest ready +overdue schedules +workers +running +delayed +overdue tasks +waiting +oldest waiting +busy key$/,
  );
  expect(table).toContainEqual(
    expect.stringMatching(
      /^trouble\/deep\/ +queue +0 +0 +1 +1 +0 s +0 +0 +0 +1 +0 +1 +([\d.]+ m?s|\d+ min( \d+ s)?) +0 s$/,
    ),
  );
  expect(await jsonOf('kit overview trouble/deep/')).toMatchObject([{ summaries: [{ dead: 1, blocked: 1 }] }]);
  expect(await linesOf('task show trouble/deep/ next')).toContainEqual(expect.stringMatching(/^blocked +.*fails/));
  expect(await run('task discard trouble/deep/ sleeps --force')).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/^sleeps\tdiscarded\t/),
    stderr: expect.stringContaining('these steps were not undone: reserve'),
  });
  expect(await linesOf('task show trouble/deep/ sleeps')).toContainEqual('message       note: unreceived');
  expect(await run('task discard trouble/deep/ sleeps --force')).toMatchObject({ code: 4 });
});

test('kvorum task lists and removes schedules', async () => {
  const reports = task(running.client, 'reports/', { input: z.number() });
  await reports.schedule('daily', { cron: '0 9 * * *', timeZone: 'Europe/Oslo', input: 1 });
  expect(await linesOf('task schedules reports/')).toEqual([
    expect.stringMatching(/^daily\t0 9 \* \* \*\tEurope\/Oslo\t\S+T0[78]:00:00.000Z\t-\t0$/),
  ]);
  expect(await jsonOf('task unschedule reports/ daily')).toEqual([{ name: 'daily', removed: true }]);
  expect(await run('task unschedule reports/ daily')).toMatchObject({ code: 3 });
});
