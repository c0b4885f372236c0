// Drives the web console in headless Chromium against `npm start`. The tests share one page and one cluster, and
// run in order. With KVORUM_SCREENSHOTS=<directory>, they also save every screen in both themes and narrow.

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { z } from 'zod';
import { connect, type KvorumClient } from '../../src/client/index.js';
import { Fatal, log, service, setTracer, task } from '../../src/kit/index.js';
import { parseClusterConfig, startServer } from '../../src/embedded/index.js';
import {
  cleanUpAll,
  connectTo,
  currentLeader,
  onCleanup,
  startCommand,
  temporaryDirectory,
  untilPrints,
} from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { aWhile, until, waitTimeoutMs } from '../waiting.js';
import {
  click,
  confirm,
  dialog,
  editor,
  go,
  open,
  openPage,
  page,
  problems,
  region,
  shows,
  startEditing,
} from './console-page.js';
import { npmStart, startBrowser, type DevCluster } from './console-setup.js';
import { describeWithProgram } from './programs.js';

let dev: DevCluster;
let kv: KvorumClient;

const stored = async (key: string): Promise<string | undefined> => (await kv.get(key))?.text();

async function screenshot(name: string): Promise<void> {
  const directory = process.env['KVORUM_SCREENSHOTS'];
  if (directory === undefined) return;
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme });
    await aWhile(300);
    await page.screenshot({ path: join(directory, `${name}-${colorScheme}.png`) });
  }
  await page.setViewportSize({ width: 390, height: 1_400 });
  await page.screenshot({ path: join(directory, `${name}-narrow.png`) });
  await page.setViewportSize({ width: 1280, height: 880 });
}

describeWithProgram('chromium', 'the web console', (path) => {
  beforeAll(async () => {
    const [browser, cluster] = await Promise.all([startBrowser(path), npmStart(3)]);
    dev = cluster;
    kv = await connectTo(dev.endpoints);
    await openPage(browser);
  });
  afterAll(cleanUpAll);

  test('finds a key, edits it, shows the change of another client, and restores an old version', async () => {
    await open(dev.url);
    await shows('Access control is off');
    const [link, sidebar] = await Promise.all(
      ['nav a', 'aside'].map((name) => page.locator(name).first().boundingBox()),
    );
    expect((link?.x ?? NaN) + (link?.width ?? NaN), 'the right edge of a link').toBeLessThan(sidebar?.width ?? NaN);
    await page.keyboard.press('2');
    await shows('No keys yet');
    await screenshot('empty');
    await kv.put('config/checkout', '{"currency":"EUR","retries":3,"providers":["card","invoice"]}');
    await kv.put('config/theme', 'dark');
    for (const [id, name] of ['Grace', 'Edsger', 'Ada'].entries()) await kv.put(`users/${40 + id}`, name);
    await shows('users/', region('Key tree'));

    await page.keyboard.press('/');
    await page.keyboard.type('users/4');
    await page.getByRole('button', { name: 'users/41 Edsger' }).press('ArrowDown');
    await page.keyboard.press('Enter');
    await shows('Ada', region('Value'));
    expect(await page.getByRole('button', { name: 'Edit' }).isDisabled()).toBe(true);
    await page.getByLabel('Allow changes').check();
    await click('Edit');
    await editor().fill("Ada's\nLovelace");
    await page.keyboard.press('Control+Enter');
    await dialog().waitFor();
    expect(await dialog().locator('.removed, .added').allTextContents()).toEqual(['Ada', "Ada's", 'Lovelace']);
    await click('Copy as curl', dialog());
    expect(await page.getByLabel('curl command').inputValue()).toContain(`-H 'If-Match: "5"'`);
    await screenshot('save');
    await confirm('Save');
    expect(await stored('users/42')).toBe("Ada's\nLovelace");

    await kv.put('users/42', 'Countess of Lovelace');
    await shows('Countess', region('Value'));
    await shows('Countess', region('Key tree'));

    await click('History', region('Selection'));
    await page.getByRole('article', { name: 'Revision 5' }).waitFor();
    await screenshot('versions');
    await click('Restore', page.getByRole('article', { name: 'Revision 5' }));
    await confirm('Restore');
    expect(await stored('users/42')).toBe('Ada');
  });

  test('partitions the leader that served the page, and shows the election of a new one', async () => {
    const { term } = await kv.status();
    const leader = await currentLeader(kv);
    await open(`http://${dev.endpoints[Number(leader.slice(1)) - 1]}/console/`);
    let isWriting = true;
    const writing = until(() => kv.put('visits', 'one more').then(() => !isWriting), 'the end of the writes');
    await shows(/^[1-9]\d*$/, region('Writes per second'));
    await screenshot('cluster');
    await click('Partition', region(`Node ${leader}`));
    const elected = page.locator('.node', { has: page.getByText('leader', { exact: true }) });
    await until(
      async () => (await elected.locator('h2').allTextContents()).some((id) => id !== leader),
      'a new leader',
    );
    await shows(`${leader} stepped down`);
    await shows(new RegExp(`(?!${leader})n\\d became the leader of term (?!${term}$)`));
    await shows('Requests go to another node');
    await until(async () => (await kv.status()).term > term, 'a later term');
    await screenshot('partition');
    await click('Heal', region(`Node ${leader}`));
    await shows('Healthy');
    await screenshot('healed');
    isWriting = false;
    await writing;
  });

  test('kills and restarts the node that served the page, and saves an edit meanwhile', async () => {
    await open(dev.url);
    await startEditing('config/theme', 'light');
    await go('#/cluster');
    await click('Kill', region('Node n1'));
    await shows('stopped', region('Node n1'));
    await go('#/keys?key=config/theme');
    await click('Review and save');
    await kv.get('config/theme');
    await confirm('Save');
    expect(await stored('config/theme')).toBe('light');
    await go('#/cluster');
    await click('Restart', region('Node n1'));
    await shows('Healthy');
  });

  test('shows both versions after a conflict, and overwrites only on request', async () => {
    await startEditing('users/41', 'mine');
    await click('Review and save');
    await kv.put('users/41', 'theirs');
    await click('Save', dialog());
    await shows('Conflict', dialog());
    await click('Close', dialog());
    await shows('theirs', region('Stored version'));
    expect([await editor().inputValue(), await stored('users/41')]).toEqual(['mine', 'theirs']);
    await screenshot('conflict');
    await click('Review and overwrite');
    await confirm('Save');
    expect(await stored('users/41')).toBe('mine');
  });

  test('keeps text that is typed while a save is in flight', async () => {
    let release: (() => Promise<void>) | undefined;
    await startEditing('config/theme', 'sepia');
    await page.route(/\/v1\/kv\?/, async (route) => {
      if (route.request().method() === 'PUT') release = () => route.continue();
      else await route.continue();
    });
    await click('Review and save');
    await click('Save', dialog());
    await click('Close', dialog());
    await editor().fill('light');
    await until(() => release !== undefined, 'the request');
    await release?.();
    await shows('sepia', region('Stored version'));
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    expect(await editor().inputValue()).toBe('light');
    await click('Review and overwrite');
    await confirm('Save');
    expect(await stored('config/theme')).toBe('light');
  });

  test('saves a record of an indexed collection only together with the invalidation of its indexes', async () => {
    const people = kv.collection('people/', z.string()).indexed('people-by/', { name: { key: (name) => [name] } });
    await people.put('1', 'Ada');
    await startEditing('people/1', '"Eve"');
    await click('Review and save');
    await shows('this marks them as not built', dialog());
    await confirm('Save and invalidate indexes');
    expect(await stored('people/1')).toBe('"Eve"');
    await expect(people.page('name')).rejects.toThrow('reindex()');
    await kv.delete({ prefix: 'people' });
  });

  test('shows the time left of a key, which a restored version keeps', async () => {
    await kv.put('voucher', 'old', { ttlMs: 5 * 3_600_000 });
    await kv.put('voucher', 'new', { keepLease: true });
    const { leaseId } = (await kv.get('voucher')) ?? expect.unreachable();
    await go('#/keys?key=voucher');
    await shows(/in (5 h|4 h 5\d min)/);
    await go('#/keys?key=voucher&tab=History');
    await page.getByLabel('Allow changes').check();
    await click('Restore');
    await click('Restore', dialog());
    await shows('The version was restored.');
    expect(await kv.get('voucher')).toMatchObject({ version: 3, leaseId });
    await kv.delete('voucher');
  });

  test('restores a deleted key with its TTL, and does not offer to delete the empty prefix', async () => {
    await go('#/keys?directory=');
    await shows('No key selected');
    await kv.put('session', 'open', { ttlMs: 600_000 });
    await kv.delete('session');
    await go('#/keys?key=session&tab=History');
    await page.getByLabel('Allow changes').check();
    await click('Restore');
    await click('Restore', dialog());
    await shows('The version was restored.');
    expect((await kv.getTtl('session'))?.remainingMs).toBeGreaterThan(0);
    await kv.delete('session');
  });

  test('keeps markup, control characters and binary data as text or hex, and opens 1 MiB', async () => {
    const markup = '<img src=x onerror=alert(1)><script>alert(2)<\\script>';
    await kv.put('odd/<b id=bold>&#', markup);
    await kv.put('odd/line\n\u202e', 'a\r\n\u001b[31m');
    await kv.put(Buffer.from('odd/\xff', 'latin1'), Uint8Array.of(0, 255, 65));
    await kv.put('odd/large', `${'x'.repeat(1_048_573)}end`);
    await go('#/keys?prefix=odd/');
    await click(/^<b id=bold>&#/);
    await shows(markup, region('Value'));
    expect(await page.locator('main img, main script, #bold').count()).toBe(0);
    await click(/^line\\x0a\\xe2\\x80\\xae/);
    await shows('\\x1b[31m', region('Value'));
    await click('Edit');
    expect(await editor().inputValue()).toBe('61 0d 0a 1b 5b 33 31 6d');
    await click('Discard');
    await click(/^\\xff/);
    await shows('00 ff 41', region('Value'));
    await screenshot('binary');
    await click('Edit');
    await editor().fill('00 f');
    await click('Review and save');
    await shows('is not hex');
    await editor().fill('00 fe');
    await click('Review and save');
    await confirm('Save');
    expect([...((await kv.get(Buffer.from('odd/\xff', 'latin1')))?.value ?? [])]).toEqual([0, 254]);
    await click(/^large/);
    await shows('1 MiB');
    await click('Show all');
    await until(() => page.evaluate(`document.querySelector('pre').textContent.endsWith('xend')`), 'the whole value');
    await go('#/keys?key=config/checkout');
    await shows('"currency": "EUR"', region('Value'));
    await screenshot('keys');
  });

  test('creates a key, and copies a request as a curl command that works', async () => {
    await go('#/keys?prefix=notes/');
    await click('New key');
    await page.getByLabel('New key').fill("notes/it's");
    await editor().fill("@$(true) 'quoted' %s é");
    await click('Review and save');
    await click('Copy as curl', dialog());
    await promisify(execFile)('sh', ['-c', await page.getByLabel('curl command').inputValue()]);
    expect(await stored("notes/it's")).toBe("@$(true) 'quoted' %s é");
    await click('Save', dialog());
    await shows('this key already exists', dialog());
    await click('Close', dialog());
    await page.getByLabel('New key').fill('notes/other');
    await click('Review and save');
    await confirm('Save');
    expect(await kv.count({ prefix: 'notes/' })).toBe(2);
  });

  test('deletes a prefix only after it is typed, and restores it with the time slider', async () => {
    const { revision } = await kv.put('users/39', 'Barbara');
    await go('#/keys?directory=users/');
    await click('Delete prefix');
    await shows('4 keys', dialog());
    expect(await dialog().getByRole('button', { name: 'Delete' }).isDisabled()).toBe(true);
    await dialog().getByRole('textbox').fill('users/');
    await confirm('Delete');
    expect(await kv.count({ prefix: 'users/' })).toBe(0);
    await kv.put('users/42', 'Augusta');
    await kv.put('users/43', 'Alan');
    await go('#/history?prefix=users/');
    await page.getByRole('slider').fill(String(revision));
    await shows('5 keys changed');
    await screenshot('history');
    await click('Restore all');
    await kv.put('users/43', 'Alan Turing');
    await click('Restore', dialog());
    await shows('Conflict', dialog());
    await click('Close', dialog());
    await shows('Alan Turing');
    await click('Restore all');
    await confirm('Restore');
    const entries = await kv.range({ prefix: 'users/' }).all();
    expect(entries.map((entry) => entry.text())).toEqual(['Barbara', 'Grace', 'mine', 'Ada']);
  });

  test('restores a running TTL, skips other leased keys, and labels TTL leases', async () => {
    const lease = await kv.lease({ ttlMs: 600_000 });
    await kv.put('shop/claim', '', { lease });
    const { revision } = await kv.put('shop/voucher', '', { ttlMs: 3_600_000 });
    await kv.delete({ prefix: 'shop/' });
    await lease.revoke();
    await go(`#/history?prefix=shop/&revision=${revision}`);
    await shows('shop/claim');
    await click('Restore all');
    await shows('leaves out 1 leased key', dialog());
    await confirm('Restore');
    expect(await kv.get('shop/claim')).toBeUndefined();
    expect((await kv.getTtl('shop/voucher'))?.remainingMs).toBeGreaterThan(0);
    await click('Restore', page.getByRole('article', { name: 'shop/claim' }));
    await shows('Nothing can be restored');
    await go('#/keys?key=shop/claim&tab=History');
    await click('Restore');
    await shows('This version cannot be restored');
    expect(await kv.get('shop/claim')).toBeUndefined();
    await kv.delete({ prefix: 'shop/' });
    await go('#/locks');
    await region('Keys with a TTL').getByRole('cell', { name: 'TTL lease' }).first().waitFor();
    expect(await region('Keys with a TTL').getByRole('button', { name: 'Revoke' }).count()).toBe(0);
  });

  test('shows who holds a lock and who waits, and revokes a lease', async () => {
    const held = await kv.lock('locks/report', { ttlMs: 600_000 });
    const waiting = kv.lock('locks/report', { ttlMs: 600_000 });
    await go('#/locks');
    await shows('waits', region('Locks'));
    const holder = region('Locks').getByRole('row', { name: 'holds' });
    expect((await holder.getByRole('cell').allTextContents()).slice(0, 4)).toEqual([
      'locks/report',
      'holds',
      'exclusive',
      String(held.token),
    ]);
    await shows('anonymous at 127.0.0.1', holder);
    await screenshot('locks');
    await click('Revoke', region('Leases').getByRole('row', { name: new RegExp(`^${held.lease.id} `) }));
    await confirm('Revoke');
    await (await waiting).release();
    await shows('No lock is held');
  });

  test("finds the kit's followers, sagas and services, skips an event and retries a dead letter", async () => {
    let isBroken = true;
    const ignore = (): void => undefined;
    const checkout = task(kv, 'checkout/', { input: z.string() });
    const worker = checkout.work(
      async (input, { step }) => {
        if (input === 'fails' && isBroken) throw new Fatal('the card was declined');
        await step('reserve', { run: ignore, undo: ignore });
        await step('pay', { run: () => until(() => !isBroken, 'the repair') });
      },
      { parallel: 2 },
    );
    worker.on('error', ignore);
    const dead = await checkout.start('fails', { id: 'order-1' });
    await checkout.start('waits', { id: 'order-2' });
    const orders = log(kv, 'orders/', { Placed: z.string() });
    const follower = orders.follow('billing', {
      Placed: () => Promise.reject(new Error('unknown currency')),
    });
    follower.on('error', ignore);
    const { position } = await orders.publish({ type: 'Placed', data: 'tea' });
    await orders.setRetention(30 * 86_400_000);
    const instance = await service<object>(kv, 'services/api/').register({
      address: '10.0.0.5:8080',
      meta: { zone: 'north' },
    });
    await dead.result().catch(ignore);

    await go('#/kit');
    await page.getByRole('link', { name: 'services/api/' }).click();
    await shows('10.0.0.5:8080');
    await screenshot('services');
    await region('Found').getByRole('link', { name: 'orders/' }).click();
    await shows('unknown currency');
    await shows('This log has a retention of 30 days.');
    await screenshot('followers');
    await click('Skip event');
    await confirm('Skip');
    await follower.reached(position);
    await region('Found').getByRole('link', { name: 'checkout/' }).click();
    await click(/^running/);
    await page.getByRole('link', { name: 'order-2' }).click();
    await shows('reserve', page.getByLabel('Saga steps'));
    await page.goBack();
    await click(/^dead/);
    await shows('the card was declined');
    await screenshot('tasks');
    isBroken = false;
    await click('Retry');
    await confirm('Retry');
    await until(async () => (await dead.status())?.state === 'succeeded', 'the retried task');
    await Promise.all([worker.close(), follower.close(), instance[Symbol.asyncDispose]()]);
  });

  test('has a page for each task, pages and retries dead letters, and lists schedules and events', async () => {
    let isBroken = true;
    const markup = '<img src=x onerror=alert(1)>';
    const approvals = task(kv, 'approvals/', { input: z.object({ note: z.string() }) });
    const worker = approvals.work(
      async ({ note }, { step, receive }) => {
        if (note === 'bulk') return isBroken ? Promise.reject(new Fatal(markup)) : 'sent';
        await step('reserve', { run: () => ({ sku: 'tea' }) });
        return receive('approval', { timeoutMs: 3_600_000 });
      },
      { parallel: 16 },
    );
    worker.on('error', () => undefined);
    await approvals.schedule('new-year', { cron: '0 0 1 1 *', timeZone: 'Europe/Oslo', input: { note: 'report' } });
    const traceId = '4bf92f35'.repeat(4);
    setTracer(() => ({
      context: { traceparent: `00-${traceId}-${'1'.repeat(16)}-01` },
      run: (fn) => fn(),
      end: () => undefined,
    }));
    const waiting = await approvals.start({ note: markup }, { id: 'order/7' }).finally(() => setTracer(undefined));
    const ids = Array.from({ length: 52 }, (_, n) => `mail-${n + 10}`);
    await Promise.allSettled(ids.map(async (id) => (await approvals.start({ note: 'bulk' }, { id })).result()));

    await go('#/kit?kind=queue&prefix=approvals/');
    await shows('0 0 1 1 * Europe/Oslo');
    await shows('mail-10');
    await screenshot('queue');
    await click('Next page');
    await page.getByRole('link', { name: 'mail-61' }).click();
    await shows(/Fatal: <img[^]*console\.test/, region('Latest error'));
    await screenshot('dead-letter');
    await page.getByRole('link', { name: /Tasks of approvals/ }).click();
    isBroken = false;
    await click('Retry all');
    await confirm('Retry');
    await shows('Retried 52 dead letters.');
    await page.getByLabel('Task id').fill('order/7');
    await click('Find');
    await shows('Waits for the message');
    await shows(traceId);
    await shows(markup, region('Input'));
    await shows('"sku": "tea"', region('Timeline'));
    await screenshot('task');
    await waiting.send('approval', 'granted');
    await shows('granted', region('Result'));
    expect(await page.locator('main img').count()).toBe(0);

    await log(kv, 'orders/', { Placed: z.string() }).append('order-9', [{ type: 'Placed', data: markup }], {
      expected: 0,
    });
    await go('#/kit?kind=log&prefix=orders/');
    await shows('"tea"', region('Events of orders/'));
    await screenshot('events');
    await page.getByRole('link', { name: 'order-9 #1' }).click();
    await page.getByText('"tea"').first().waitFor({ state: 'detached' });
    await shows(markup, region('Events of orders/'));
    await worker.close();
  });

  test('shows the group and the priority of a task, and filters by group', async () => {
    const markup = '<img src=x>';
    const hooks = task(kv, 'hooks/', { input: z.string() });
    await hooks.start('x', { id: 'hook-a', group: markup, priority: 7 });
    await hooks.start('x', { id: 'hook-b', group: 'globex' });
    await go('#/kit?kind=queue&prefix=hooks/&state=ready');
    await shows('priority 7');
    await page.getByLabel('Group').fill('globex');
    await click('Filter');
    await shows('ready 1');
    await page.getByRole('link', { name: 'hook-a' }).waitFor({ state: 'detached' });
    await screenshot('group');
    await hooks.start('x', { id: 'hook-c', group: 'globex', at: new Date('2099-06-15T12:00Z') });
    await click(/^delayed/);
    await shows(/Next attempt at 2099-06-1/, page.getByRole('row', { name: 'hook-c' }));
    await go('#/kit?kind=queue&prefix=hooks/&id=hook-a');
    await page.getByRole('link', { name: markup }).click();
    await page.getByRole('link', { name: 'hook-a' }).waitFor();
    expect([await page.getByRole('link', { name: 'hook-b' }).count(), await page.locator('main img').count()]).toEqual([
      0, 0,
    ]);
    await kv.delete({ prefix: 'hooks/' });
  });

  test('shows trouble in the overview, lists a stuck task under one tab, and discards a task by force', async () => {
    const refunds = task(kv, 'refunds/', { input: z.string(), attempts: 1, backoffMs: 60_000 });
    const worker = refunds.work(async (_, { step }) => {
      await step('reserve', { run: () => 1, undo: () => Promise.reject(new Error('cannot release')) });
      throw new Fatal('the card was declined');
    });
    worker.on('error', () => undefined);
    for (const [id, state] of [
      ['first', 'stuck'],
      ['second', 'waiting'],
    ] as const) {
      const handle = await refunds.start('x', { id, key: 'ada' });
      await until(async () => (await handle.status())?.state === state, `${id} to be ${state}`);
    }
    await worker.close();
    await refunds.handle('second').send('note', 'call the customer');

    await go('#/keys');
    await go('#/kit');
    const row = region('Overview').getByRole('row', { name: /refunds/ });
    expect((await row.waitFor(), await row.getByRole('cell').allInnerTexts()).slice(1, 5)).toEqual([
      '0',
      '1',
      '0',
      '1',
    ]);
    await shows('Busy key', region('Running and waiting tasks'));
    const hiddenWidths = "[...document.querySelectorAll('.scroll')].map((box) => box.scrollWidth - box.clientWidth)";
    expect(await page.evaluate(hiddenWidths)).toEqual([0, 0]);
    await screenshot('overview');
    await row.getByRole('cell').nth(4).getByRole('link').click();
    await page.getByRole('link', { name: 'second' }).waitFor();
    await go('#/kit');
    await row.getByRole('link', { name: 'refunds/' }).click();
    await shows('cannot release');
    expect(
      await page.getByRole('group', { name: 'State' }).getByRole('button', { name: /\d/ }).allInnerTexts(),
    ).toEqual(['stuck 1', 'waiting 1']);
    await click(/^waiting/);
    await page.getByRole('link', { name: 'second' }).click();
    await shows('call the customer', region('Messages'));
    await screenshot('blocked');
    await page.getByRole('link', { name: 'Open the blocking task' }).click();
    await shows('the card was declined', region('Cause of the undo'));
    await click('Force discard');
    await confirm('Force discard');
    await shows('The discard left out the undo of 1 step');
    await screenshot('discarded');
    expect((await refunds.handle('second').status())?.state).toBe('ready');
  });

  test('keeps the layout of an edited value, warns of broken JSON, and dates each version', async () => {
    await kv.put('config/hosts', '\0kv\x02{"port":1}');
    await startEditing('config/hosts', '{\n  "port": 2,\n}');
    await click('Review and save');
    await shows('This is not valid JSON', dialog());
    await screenshot('broken-json');
    await click('Cancel', dialog());
    await editor().fill('{\n  "port": 2\n}');
    await click('Review and save');
    await confirm('Save');
    expect(await stored('config/hosts')).toBe('\0kv\x02{"port":2}');
    await go('#/keys?key=config/hosts&tab=History');
    await shows(/^\d{4}-\d\d-\d\d \d\d:/, page.getByRole('article').first());
    await screenshot('versions');
  });

  test('shows the busiest address and its key as text, on one screen', async () => {
    const key = '<img src=x onerror=alert(1)>\u001b[2J';
    const longKey = 'long'.repeat(150);
    let isReading = true;
    const reading = (async () => {
      for (let at = 0; isReading; at++)
        await Promise.all([key, key, key, longKey, longKey, `users/${at % 20}`].map((one) => kv.get(one)));
    })();
    await go('#/usage');
    await shows('<img src=x onerror=alert(1)>', region('Busiest keys').locator('tbody tr').first());
    await shows('127.0.0.1', region('Addresses').locator('tbody tr').first());
    await shows(longKey, region('Busiest keys'));
    await screenshot('usage');
    const isWrapped = `(cell) => { const range = new Range(); range.selectNodeContents(cell); return range.getBoundingClientRect().height > 30; }`;
    const cells = `[...document.querySelectorAll('.usage td:not(:first-child)')]`;
    expect(await page.evaluate(`${cells}.filter(${isWrapped}).length`)).toBe(0);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(1280);
    isReading = false;
    await reading;
  });

  test('fits its tables into a screen of 390 pixels', async () => {
    await page.setViewportSize({ width: 390, height: 844 });
    for (const fragment of ['#/kit?kind=queue&prefix=approvals/&state=succeeded', '#/kit?kind=log&prefix=orders/']) {
      await go(fragment);
      await shows(/^(mail-\d+|billing)$/);
      const overflows = `[document.documentElement, ...document.querySelectorAll('.scroll')].filter((box) => box.scrollWidth > box.clientWidth).length`;
      expect(await page.evaluate(overflows)).toBe(0);
    }
    await page.setViewportSize({ width: 1280, height: 880 });
  });

  test('has no fault controls on an ordinary node, and keeps typed text while that node is lost', async () => {
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    const cluster = parseClusterConfig({ members: [{ id: 'n1', address }] }, 'the test');
    const options = {
      nodeId: 'n1',
      cluster,
      dataDirectory: temporaryDirectory(),
      logLevel: 'silent',
    } as const;
    let server = await startServer(options);
    onCleanup(() => server.stop());
    const single = await connectTo([address]);
    await single.put('note', 'old');
    await open(`http://${address}/console/`);
    await shows('leader', region('Node n1'));
    expect(await page.getByText(/^(Kill|Partition|Terms and leaders)$/).count()).toBe(0);
    await startEditing('note', 'typed');
    await server.stop();
    await shows('Connection lost');
    await click('Review and save');
    await click('Save', dialog());
    await shows('may or may not have been applied', dialog());
    await click('Close', dialog());
    expect(await editor().inputValue()).toBe('typed');
    await screenshot('lost');
    server = await startServer(options);
    await shows('Live');
    await click('Review and save');
    await confirm('Save');
    expect((await single.get('note'))?.text()).toBe('typed');
    await single.close();
    await server.stop();
  });

  test("signs in, starts at the user's grants, and keeps typed text when the token expires", async () => {
    await kv.access.putRole({
      name: 'people',
      grants: [
        { prefix: 'users/', read: true, write: true },
        { key: 'config/theme', read: true },
      ],
    });
    await kv.access.putUser({ name: 'ada', roles: ['people'], password: 'analytical engine' });
    await kv.access.putUser({ name: 'admin', roles: ['root'] });
    const { token } = await kv.access.createToken('admin', { note: 'operations' });
    await kv.close();
    kv = await connect({ endpoints: dev.endpoints, token, timeoutMs: waitTimeoutMs });
    onCleanup(() => kv.close());
    await kv.access.enable();

    await open(`${dev.url}#/keys`);
    await dialog().getByLabel('User').fill('ada');
    await dialog().getByLabel('Password').fill('analytical engine');
    await screenshot('sign-in');
    await confirm('Sign in');
    await shows('light', region('Key tree'));
    await page.getByRole('link', { name: 'users/*' }).click();
    await shows('Grace', region('Key tree'));
    await startEditing('users/40', 'Grace Hopper');
    await screenshot('grants');
    expect(await page.context().cookies()).toEqual([]);

    // A login lasts an hour, so the page's requests get a token that expires after a second instead.
    const authorization = `Bearer ${(await kv.access.createToken('ada', { ttlMs: 1_000 })).token}`;
    await page.route('**/v1/**', (route) =>
      route.continue({ headers: { ...route.request().headers(), authorization } }),
    );
    await shows('Your session has ended', dialog());
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    await click('Token', dialog());
    await dialog()
      .getByLabel('Token', { exact: true })
      .fill((await kv.access.createToken('ada')).token);
    await confirm('Sign in');
    expect(await editor().inputValue()).toBe('Grace Hopper');
    expect(await page.getByLabel('Allow changes').isChecked()).toBe(false);
    await page.getByLabel('Allow changes').check();
    await click('Review and save');
    await click('Copy as curl', dialog());
    expect(await page.getByLabel('curl command').inputValue()).toMatch(/^(?!.*kvt_).*Bearer \$KVORUM_TOKEN/);
    await confirm('Save');
    expect(await stored('users/40')).toBe('Grace Hopper');
  });

  test('kvorum console lends its credentials to one tab, which edits roles, creates a token and explains', async () => {
    const lent = await kv.access.createToken('admin');
    const environment = { KVORUM_TOKEN: lent.token };
    const command = startCommand(['console', '--endpoints', dev.endpoints.join(',')], { environment });
    await untilPrints(command, /works once/);
    await open(`${/^console (\S+)/.exec(command.stdout())?.[1]}`);
    await shows('Healthy');
    expect(page.url()).not.toContain('secret');
    await page.keyboard.press('7');
    await click('admin', region('Users'));
    await shows('127.0.0.1', region('Users'));
    await screenshot('usage-users');
    await page.keyboard.press('6');
    await page.getByLabel('Allow changes').check();
    await click('Edit users and roles');
    const document = page.getByLabel('Users and roles as JSON');
    await document.fill((await document.inputValue()).replace('config/theme', 'config/checkout'));
    await click('Review and save');
    await confirm('Save');
    await region('Explain').getByLabel('User').fill('ada');
    await page.getByLabel('Key or prefix').fill('config/checkout');
    await click('Explain');
    await shows('Allowed: the role "people"');
    await region('Tokens').getByLabel('User').fill('ada');
    await click('Create token');
    await confirm('Create');
    await shows(/kvt_\w+/);
    await click('Hide');
    await screenshot('access');
    await page.setViewportSize({ width: 390, height: 820 });
    await go('#/keys?key=config/checkout');
    await shows('EUR', region('Value'));
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390);
    await screenshot('phone');
    await kv.access.revokeToken(lent.id);
    await shows('The token of kvorum console was rejected', dialog());
  });

  test('made no outside request, and had no script error', () => {
    expect(problems).toEqual([]);
  });
});
