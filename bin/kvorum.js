#!/usr/bin/env node
// The `kvorum` executable. It loads the CLI from dist, which `npm run build` (run by `npm ci`) compiles from
// src.

import { existsSync } from 'node:fs';
import { constants } from 'node:os';

// PID 1 in a container has no default signal actions, so `docker stop` and Ctrl-C would be ignored. Restore
// the usual immediate exit, unless a command has its own handler. This runs before the slow import below.
if (process.pid === 1) {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT']) {
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) process.exit(128 + constants.signals[signal]);
    });
  }
}

const main = new URL('../dist/cli/main.js', import.meta.url);

if (existsSync(main)) {
  const { run } = await import(main.href).catch(exitWithMessage);
  await run(process.argv.slice(2));
} else {
  process.stderr.write(
    'kvorum: not built yet, dist is missing: run `npm run build` in the package directory\n',
  );
  process.exitCode = 1;
}

/** Reports a failure to load modules under a very low limit on open files. */
function exitWithMessage(error) {
  if (error.code !== 'EMFILE' && error.code !== 'ENFILE') throw error;
  process.stderr.write(`kvorum: too few open files to load the program (${error.code}): raise ulimit -n\n`);
  process.exit(2);
}
