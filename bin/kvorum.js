#!/usr/bin/env node
// The command `kvorum`. Everything is in dist, which `npm run build` (run by `npm ci`) makes from src.

import { existsSync } from 'node:fs';
import { constants } from 'node:os';

// The first process of a container has no default action for signals: what nobody listens for is lost, and
// `docker stop` or Ctrl-C would do nothing until the process is killed. It gets what others have: the end at
// once. A command that listens itself decides for itself. Before the rest is loaded, which takes a while.
if (process.pid === 1) {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT']) {
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) process.exit(128 + constants.signals[signal]);
    });
  }
}

const main = new URL('../dist/cli/main.js', import.meta.url);

if (existsSync(main)) {
  const { run } = await import(main.href).catch(endWithWords);
  await run(process.argv.slice(2));
} else {
  process.stderr.write(
    'kvorum: not built yet, dist is missing: run `npm run build` in the package directory\n',
  );
  process.exitCode = 1;
}

/** Loading takes descriptors: a process that may have very few gets no further than this. */
function endWithWords(error) {
  if (error.code !== 'EMFILE' && error.code !== 'ENFILE') throw error;
  process.stderr.write(`kvorum: too few open files to load the program (${error.code}): raise ulimit -n\n`);
  process.exit(2);
}
