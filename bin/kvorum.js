#!/usr/bin/env node
// The `kvorum` executable. It runs the CLI from the bundles in dist/bundle (see scripts/build-cli.js), or else
// from the modules in dist. `npm run build` (run by `npm ci`) writes both. This directory is CommonJS, which
// spares every command the startup of Node's ES module loader.

'use strict';

// Node parses this whole file first, so it must not use syntax that an old version lacks.
const [nodeMajor, nodeMinor] = process.versions.node.split('.').map(Number);
const isOtherRuntime = process.versions.bun !== undefined || process.versions.deno !== undefined;
if (!isOtherRuntime && (nodeMajor < 26 || (nodeMajor === 26 && nodeMinor < 10))) {
  process.stderr.write(`kvorum: Node 26.10 or later is required, but ${process.execPath} is ${process.version}\n`);
  process.exit(2);
}

const { existsSync, statSync } = require('node:fs');
const { join } = require('node:path');

// PID 1 in a container has no default signal actions, so `docker stop` and Ctrl-C would be ignored. Restore
// the usual immediate exit, unless a command has its own handler. This runs before the CLI is loaded.
if (process.pid === 1) {
  const { signals } = require('node:os').constants;
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT']) {
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) process.exit(128 + signals[signal]);
    });
  }
}

const root = join(__dirname, '..');
const main = join(root, 'dist/cli/main.js');
const argv = process.argv.slice(2);
const isKeyCommand = ['put', 'get', 'delete', 'range', 'count'].includes(argv[0]);
const bundle = join(root, 'dist/bundle', isKeyCommand ? 'keys.cjs' : 'all.cjs');

// A program that loads this file, such as a process manager, must not be replaced.
if (argv[0] === 'start' && require.main === module) require('./restart.js').restartWithNodeEnvironment();

// A name look-up can hold a thread of libuv's pool for the resolver's whole timeout, and look-ups may take half of
// the pool. Four more threads leave the usual four to disk syncs. Loading the CLI already starts the pool.
if (argv[0] === 'start') {
  process.env.UV_THREADPOOL_SIZE = String((Number.parseInt(process.env.UV_THREADPOOL_SIZE, 10) || 4) + 4);
}

if (existsSync(main)) {
  failUnlessSettled(load().then(({ run }) => run(argv), exitWithMessage));
} else {
  process.stderr.write('kvorum: not built yet, dist is missing: run `npm run build` in the package directory\n');
  process.exitCode = 1;
}

async function load() {
  if (!isBundleUsable()) return import('../dist/cli/main.js');
  // A node writes only to its data directory, and printing the help compiles too little to be worth caching.
  const isCached = argv[0] !== 'start' && !argv.includes('--help') && !argv.includes('-h');
  return isCached ? require('./code-cache.js').requireCached(bundle, argv[0]) : require(bundle);
}

/**
 * Exits with 13 if the event loop runs empty while the command is pending, as Node does for a top-level `await`.
 * Otherwise a bug that loses a promise would look like success to a script.
 */
function failUnlessSettled(command) {
  let isSettled = false;
  void command.finally(() => (isSettled = true));
  process.once('beforeExit', () => {
    process.once('exit', (code) => {
      if (!isSettled && code === 0) process.exitCode = 13;
    });
  });
}

function isBundleUsable() {
  // Other runtimes replace ws and parts of Node with their own code, which an inlined ws would bypass.
  if (isOtherRuntime) return false;
  if (!existsSync(bundle)) return false;
  // In a clone, tsc may have run without the bundler. In an installed package, file times mean nothing.
  return !existsSync(join(root, 'src')) || statSync(bundle).mtimeMs >= statSync(main).mtimeMs;
}

/** Reports a failure to load modules under a very low limit on open files. */
function exitWithMessage(error) {
  if (error.code !== 'EMFILE' && error.code !== 'ENFILE') throw error;
  process.stderr.write(`kvorum: too few open files to load the program (${error.code}): raise ulimit -n\n`);
  process.exit(2);
}
