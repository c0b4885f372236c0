// Preloaded into every process of a test, to make Node on Linux report EMULATED_PLATFORM (`win32` or `darwin`) and
// lack what that system lacks. Each use of a missing facility is appended to EMULATION_LOG, so that a test notices
// it even if the error is caught. Paths, file locking and the console stay those of Linux.

import { ChildProcess } from 'node:child_process';
import fs from 'node:fs';
import { createRequire, syncBuiltinESMExports } from 'node:module';

const { EMULATED_PLATFORM: platform, EMULATION_LOG: log } = process.env;
const { appendFileSync } = fs;

// Packages choose their native code by the real platform.
const require = createRequire(import.meta.url);
require('level');
require('msgpackr');
Object.defineProperty(process, 'platform', { value: platform });

function reject(code, use) {
  const error = Object.assign(new Error(`${code}: ${use}`), { code });
  // prom-client probes /proc on every platform, and handles the error.
  if (!error.stack.includes('prom-client')) appendFileSync(log, `${use}\n`);
  throw error;
}

/** Passes the arguments of every call through `adapt`. */
function intercept(owner, name, adapt) {
  const original = owner[name];
  owner[name] = function (...args) {
    return original.apply(this, adapt(...args) ?? args);
  };
}

for (const name of ['openSync', 'readFileSync', 'readdirSync']) {
  intercept(fs, name, (path) => {
    if (/^\/(proc|sys)\b/.test(String(path))) reject('ENOENT', `${name} ${path}`);
  });
}

/** Windows ends a process at once on each of the few signals that Node can send. */
function windowsSignal(signal = 'SIGTERM') {
  if (signal === 0) return 0;
  const isKnown = ['SIGINT', 'SIGQUIT', 'SIGTERM', 'SIGKILL'].includes(signal);
  return isKnown ? 'SIGKILL' : reject('ERR_UNKNOWN_SIGNAL', `kill ${signal}`);
}

if (platform === 'win32') {
  for (const name of ['getuid', 'geteuid', 'getgid', 'getegid']) delete process[name];
  intercept(ChildProcess.prototype, 'kill', (signal) => [windowsSignal(signal)]);
  intercept(process, 'kill', (pid, signal) => {
    if (pid < 0) reject('ESRCH', 'kill of a process group');
    return [pid, windowsSignal(signal)];
  });
  for (const name of ['fsync', 'fsyncSync']) {
    intercept(fs, name, (descriptor) => {
      if (fs.fstatSync(descriptor).isDirectory()) reject('EPERM', `${name} of a directory`);
    });
  }
}
syncBuiltinESMExports();
