// Nothing on the console's page outlives the user or the cluster that it belongs to, and `kvorum dev` works with
// access control. Each test starts from a new page.

import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { connect, type KvorumClient } from '../../src/client/index.js';
import { cleanUpAll, connectTo, onCleanup, startCommand, temporaryDirectory, untilPrints } from '../e2e/processes.js';
import { until, waitTimeoutMs } from '../waiting.js';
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
import { startBrowser, startDev, type RestartableDev } from './console-setup.js';
import { describeWithProgram } from './programs.js';

let dev: RestartableDev;
let root: KvorumClient;
let rootToken: string;

const allowsChanges = (): Promise<boolean> => page.getByLabel('Allow changes').isChecked();
const everything = (): Promise<string> =>
  page.evaluate(`document.body.innerText + [...document.querySelectorAll('textarea')].map((one) => one.value)`);

async function signIn(token: string): Promise<void> {
  await click('Token', dialog());
  await dialog().getByLabel('Token', { exact: true }).fill(token);
  await confirm('Sign in');
  await page.getByRole('button', { name: /^Sign out \w/ }).waitFor();
}

async function openSignedOut(): Promise<void> {
  await open(dev.url);
  await page.evaluate('sessionStorage.clear()');
  await open(dev.url);
}

/** Signs in with a new token, and returns its id. */
async function openAs(user: string): Promise<string> {
  const { id, token } = await root.access.createToken(user);
  await openSignedOut();
  await signIn(token);
  return id;
}

async function editAccess(change: (text: string) => string): Promise<void> {
  await go('#/access');
  await page.getByLabel('Allow changes').check();
  await click('Edit users and roles');
  const document = page.getByLabel('Users and roles as JSON');
  await document.fill(change(await document.inputValue()));
}

describeWithProgram('chromium', 'the web console with access control', (path) => {
  beforeAll(async () => {
    await openPage(await startBrowser(path));
    dev = await startDev();
    const setup = await connectTo(dev.endpoints);
    await setup.put('secret/salary', 'confidential');
    await setup.access.putRole({ name: 'public', grants: [{ prefix: 'public/', read: true }] });
    await setup.access.putRole({ name: 'secret', grants: [{ prefix: 'secret/', read: true, write: true }] });
    await setup.access.putUser({ name: 'ada', roles: ['public'], password: 'analytical engine' });
    await setup.access.putUser({ name: 'admin', roles: ['root'], password: 'difference engine' });
    ({ token: rootToken } = await setup.access.createToken('admin'));
    await setup.close();
    root = await connect({ endpoints: dev.endpoints, token: rootToken, timeoutMs: waitTimeoutMs });
    onCleanup(() => root.close());
    await root.access.enable();
  });
  afterEach(async () => {
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    expect(problems.splice(0)).toEqual([]);
  });
  afterAll(cleanUpAll);

  test("shows the next user none of root's values or drafts, and turns changes off", async () => {
    for (const isEditing of [false, true]) {
      const id = await openAs('admin');
      await go('#/keys?key=secret/salary');
      await page.getByLabel('Allow changes').check();
      await shows('confidential', region('Value'));
      if (isEditing) await startEditing('secret/salary', 'confidential draft');
      await root.access.revokeToken(id);
      await shows('Your session has ended', dialog());
      expect(await everything()).not.toContain('confidential');
      await signIn((await root.access.createToken('ada')).token);
      await shows('public/*');
      expect(await everything()).not.toMatch(/confidential|salary/);
      expect(await allowsChanges()).toBe(false);
    }
  });

  test('drops a value and its draft when the user loses the right to it', async () => {
    await root.access.putUser({ name: 'grace', roles: ['public', 'secret'] });
    await openAs('grace');
    await startEditing('secret/salary', 'confidential draft');
    await root.access.putUser({ name: 'grace', roles: ['public'] });
    await editor().waitFor({ state: 'detached' });
    await shows('Cannot load this');
    expect([await everything(), await allowsChanges()]).toEqual([expect.not.stringContaining('confidential'), false]);
  });

  test('shows a new secret in view, and drops it and the users on signing out with a draft', async () => {
    await openAs('admin');
    await editAccess((text) => text);
    await region('Tokens').getByLabel('User').fill('ada');
    await click('Create token');
    await confirm('Create');
    const box = await page.locator('.secret').boundingBox();
    // Signing out must not depend on a reload, which a user can cancel.
    await page.route('**/console/**', (route) => route.abort('aborted'));
    await click('Sign out admin');
    await shows('This cluster has access control', dialog());
    expect(await everything()).not.toMatch(/kvt_\w|"roles"/);
    expect(box && box.y >= 0 && box.y + box.height <= 880).toBe(true);
  });

  test('stays signed in if the login cannot be ended', async () => {
    await openSignedOut();
    await dialog().getByLabel('User').fill('ada');
    await dialog().getByLabel('Password').fill('analytical engine');
    await confirm('Sign in');
    const logins = async () => (await root.access.tokens({ user: 'ada' })).filter(({ isLogin }) => isLogin).length;
    await page.route('**/v1/login', (route) => route.abort(), { times: 1 });
    await click('Sign out ada');
    await shows('Cannot sign out');
    expect(await logins()).toBe(1);
    await click('Retry');
    await shows('Not signed in');
    expect(await logins()).toBe(0);
  });

  test('leaves it to the node whether a JWT is valid', async () => {
    await openSignedOut();
    await click('Token', dialog());
    await dialog().getByLabel('Token', { exact: true }).fill('eyJhbGciOiJub25lIn0.e30.c2ln');
    await click('Sign in', dialog());
    await shows('this node accepts no JWTs', dialog());
  });

  test('a restarted kvorum dev becomes ready without warnings, and an open page follows it', async () => {
    await openAs('admin');
    await shows('n1 became the leader', region('Terms and leaders'));
    await dev.stop();
    await page.getByLabel('Events').waitFor({ state: 'detached' });
    await dev.start();
    await click('Kill', region('Node n1'));
    await click('Restart');
    await untilPrints(dev.command, /n1 is ready again/);
    expect(dev.command.stderr()).not.toMatch(/denied|anonymous/i);
  });

  test('lists the credentials that a rename deletes, and cannot lock the root users out', async () => {
    await openAs('admin');
    await editAccess((text) => text.replace('"admin"', '"administrator"'));
    await root.access.putUser({ name: 'colleague', password: 'added meanwhile' });
    await click('Review and save');
    await shows(/admin is deleted together with its password and \d+ tokens/, dialog());
    await shows('colleague is deleted together with its password', dialog());
    await click('Save', dialog());
    await shows(/Nothing was changed: .*no root user with a password or an unexpired token/, dialog());
    expect((await root.access.users()).map(({ name }) => name)).toContain('admin');
  });

  test('drops what it has shown when another cluster takes the address', async () => {
    const first = await startDev();
    await (await connectTo(first.endpoints)).put('note', 'of the first cluster');
    await open(first.url);
    await startEditing('note', 'a draft of the first cluster');
    await first.stop();
    await first.start(temporaryDirectory());
    await shows('No keys yet');
    await editor().waitFor({ state: 'detached' });
    expect([await everything(), await allowsChanges()]).toEqual([expect.not.stringContaining('first cluster'), false]);
    await first.stop();
  });

  test('a root user with a client certificate signs in through kvorum console, and may revoke the last token', async () => {
    const secure = await startDev('--tls');
    const variables = [...secure.command.stdout().matchAll(/export (KVORUM_\w+)=(\S+)/g)];
    const environment = Object.fromEntries(variables.map(([, name = '', value = '']) => [name, value]));
    const tls = { ca: environment['KVORUM_CA'], cert: environment['KVORUM_CERT'], key: environment['KVORUM_CERT_KEY'] };
    await using kv = await connect({ endpoints: secure.endpoints, tls, timeoutMs: waitTimeoutMs });
    const { user = '' } = await kv.access.whoami();
    await kv.access.putUser({ name: user, roles: ['root'] });
    await kv.access.createToken(user);
    await kv.access.enable();
    const command = startCommand(['console'], { environment });
    await untilPrints(command, /works once/);
    await open(`${/^console (\S+)/.exec(command.stdout())?.[1]}`);
    await shows(`Switch user (${user})`);
    await go('#/access');
    await page.getByLabel('Allow changes').check();
    await click('Revoke');
    await shows('deletes the token', dialog());
    await confirm('Revoke');
    await until(async () => (await kv.access.tokens()).length === 0, 'the revocation');
  });
});
