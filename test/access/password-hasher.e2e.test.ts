// The thread that hashes passwords during a burst of logins. A worker needs the compiled modules in dist.

import { readdirSync } from 'node:fs';
import { constants, getPriority } from 'node:os';
import { Worker } from 'node:worker_threads';
import { expect, test, vi } from 'vitest';
import { hashPasswordSync } from '../../src/certificates/passwords.js';
import * as source from '../../src/server/access/low-priority-hasher.js';
import type { PasswordHasher } from '../../src/server/access/password-hashers.js';
import { until } from '../waiting.js';

const compiledUrl = new URL('../../dist/server/access/low-priority-hasher.js', import.meta.url);
const compiled = (await import(compiledUrl.href)) as typeof source;
const salt = new Uint8Array(16).fill(7);
const ownPriority = getPriority();

async function expectHash(hasher: PasswordHasher, text: string, isBurst: boolean) {
  const password = Buffer.from(text);
  const hash = await new Promise((resolve) => hasher(password, salt, resolve, isBurst));
  expect(hash).toBe(hashPasswordSync(password, salt));
}

function lowPriorityThreads() {
  return readdirSync('/proc/self/task').filter((id) => {
    try {
      return getPriority(Number(id)) > ownPriority;
    } catch {
      // The thread has exited.
      return false;
    }
  }).length;
}

test.runIf(process.platform === 'linux' && ownPriority < constants.priority.PRIORITY_LOW)(
  'only a burst starts a thread with a low priority, which exits when it is idle',
  async () => {
    const hasher = compiled.createPasswordHasher((event) => expect.fail(event.error));
    await expectHash(hasher, 'alone', false);
    expect(lowPriorityThreads()).toBe(0);

    await Promise.all(['first', 'second'].map((text) => expectHash(hasher, text, true)));
    expect([lowPriorityThreads(), getPriority()]).toEqual([1, ownPriority]);

    await until(() => lowPriorityThreads() === 0, 'the exit of the thread');
    await expectHash(hasher, 'next burst', true);
    // The first hash can have gone to the thread pool, if the exit of the old thread was not yet reported.
    await expectHash(hasher, 'last', true);
    expect(lowPriorityThreads()).toBe(1);
  },
);

test.runIf(process.platform === 'linux')('a check gets its own hash, whatever else the worker posts', async () => {
  const { postMessage } = Worker.prototype;
  const spy = vi.spyOn(Worker.prototype, 'postMessage').mockImplementation(function (this: Worker, request) {
    const strays = [{ 'watch:import': ['file'] }, null, 'hash', { hashId: 0, hash: 'of another request' }];
    setImmediate(() => strays.forEach((message) => this.emit('message', message)));
    postMessage.call(this, request);
  });
  const hasher = compiled.createPasswordHasher((event) => expect.fail(event.error));
  for (const text of ['first', 'second']) await expectHash(hasher, text, true);
  expect(spy).toHaveBeenCalledTimes(2);
  spy.mockRestore();
});

test('the thread pool takes over if the worker cannot start, which is reported once', async () => {
  // There is no hash-worker.js beside the source files.
  const events: unknown[] = [];
  const hasher = source.createPasswordHasher((event) => events.push(event));
  await expectHash(hasher, 'first', true);
  await expectHash(hasher, 'second', true);
  expect(events).toEqual([
    { kind: 'passwordWorkerFailed', error: expect.stringContaining('hash-worker.js') as string },
  ]);
});
