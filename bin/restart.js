// Gives `kvorum start` the environment of src/local/node-environment.ts, by replacing the process with a new run of the
// same command. The process keeps its id and its standard streams, so a supervisor notices nothing.

'use strict';

const { accessSync, constants, existsSync, readdirSync, readFileSync, readlinkSync } = require('node:fs');

/** Prevents a loop where the loader removes glibc's variables, as it does for an executable with capabilities. */
const marker = 'KVORUM_RESTARTED';
/** Linux's `O_CLOEXEC`, which Node does not export. */
const closeOnExecFlag = 0o2000000;

/** Returns only if the process goes on as it is. Call it before anything is read, written or opened. */
function restartWithNodeEnvironment() {
  const hasRestarted = marker in process.env;
  delete process.env[marker];
  if (hasRestarted || !canRestart()) return;
  try {
    const added = require('../dist/local/node-environment.js').nodeEnvironment(process.env);
    if (Object.keys(added).length === 0 || wouldLoseDescriptor()) return;
    // Node aborts the process if `execve` fails.
    accessSync(process.execPath, constants.X_OK);
    const args = [process.argv0, ...process.execArgv, ...process.argv.slice(1)];
    process.execve(process.execPath, args, { ...process.env, ...added, [marker]: '1' });
  } catch {
    // The node also works without these settings, and the CLI reports a missing build or a lack of descriptors itself.
  }
}

function canRestart() {
  if (process.platform !== 'linux') return false;
  if (process.versions.bun !== undefined || process.versions.deno !== undefined) return false;
  if (process.permission !== undefined) return false;
  if (process.send !== undefined) return false;
  return !/--inspect/.test(`${process.execArgv.join(' ')} ${process.env.NODE_OPTIONS}`);
}

/**
 * Whether `execve` would close a descriptor that the process has inherited, such as a lock of `flock`, a supervisor's
 * pipe or a file named as `/dev/fd/3`. Node marks those as close-on-exec when it starts. Its own descriptors are
 * anonymous inodes, `/dev/null`, and pipes of which it holds both ends.
 */
function wouldLoseDescriptor() {
  const targets = readdirSync('/proc/self/fd')
    // The list includes the descriptor that was used to read it.
    .filter((fd) => Number(fd) > 2 && existsSync(`/proc/self/fd/${fd}`))
    .filter(isClosedOnExec)
    .map((fd) => readlinkSync(`/proc/self/fd/${fd}`));
  const isOwnPipe = (target) => target.startsWith('pipe:') && targets.indexOf(target) !== targets.lastIndexOf(target);
  return !targets.every((target) => target.startsWith('anon_inode:') || target === '/dev/null' || isOwnPipe(target));
}

function isClosedOnExec(fd) {
  const [, flags] = /^flags:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8'));
  return (Number.parseInt(flags, 8) & closeOnExecFlag) !== 0;
}

module.exports = { restartWithNodeEnvironment };
