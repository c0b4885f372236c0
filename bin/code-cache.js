// Loads a bundle with V8's code cache, which saves a third of a short command's time. `module.enableCompileCache`
// saves only half as much. The package cannot ship the cache, since bytecode is specific to the Node binary. Each
// command has one file in ~/.cache/kvorum, written after its first successful run. The cache is optional: whatever
// goes wrong with it, the bundle is compiled from source.

'use strict';

const fs = require('node:fs');
const { dirname, isAbsolute, join } = require('node:path');
const { Script } = require('node:vm');
const { crc32 } = require('node:zlib');

const checksumBytes = 4;

/** Like `require(bundle)`. The bundle must not use `import()` or require a relative path. */
function requireCached(bundle, command = '') {
  const file = cacheFileOf(command);
  if (file === undefined) return require(bundle);
  // V8 verifies neither the bytecode nor the source text, and crashes or runs old code if they are wrong. So
  // the checksum covers the bytecode and the identities of the bundle and of Node.
  const seed = crc32(`${identityOf(bundle)} ${identityOf(process.execPath)} ${process.version}`);
  const cachedData = readCache(file, seed);
  const source = `(function (exports, require, __filename, __dirname) {${fs.readFileSync(bundle, 'utf8')}\n})`;
  const script = new Script(source, { filename: bundle, cachedData });
  if (cachedData === undefined || script.cachedDataRejected) {
    // By the time of the exit, V8 has compiled the functions that this command uses, and no others.
    process.once('exit', (code) => code === 0 && writeCache(file, seed, script));
  }
  const exported = {};
  script.runInThisContext()(exported, require, bundle, dirname(bundle));
  return exported;
}

function cacheFileOf(command) {
  const { HOME: home = '', XDG_CACHE_HOME: caches = '', NODE_DISABLE_COMPILE_CACHE: disabled } = process.env;
  // Windows has no POSIX user IDs or modes with which to check the directory.
  if (process.geteuid === undefined) return undefined;
  if (disabled || !/^[a-z][a-z-]*$/.test(command)) return undefined;
  const directory = isAbsolute(caches) ? caches : join(home, '.cache');
  return isAbsolute(directory) ? join(directory, 'kvorum', `${command}.v8`) : undefined;
}

function identityOf(path) {
  const stats = fs.statSync(path, { throwIfNoEntry: false });
  return `${path} ${stats?.size} ${stats?.mtimeMs} ${stats?.ctimeMs}`;
}

/** Whether only this account can change the file. The cache is executable code. */
function isPrivate({ uid, mode }) {
  return uid === process.geteuid() && (mode & 0o022) === 0;
}

function readCache(file, seed) {
  try {
    const directory = dirname(file);
    if (![dirname(directory), directory, file].every((path) => isPrivate(fs.statSync(path)))) return undefined;
    const bytes = fs.readFileSync(file);
    const data = bytes.subarray(0, -checksumBytes);
    return bytes.readUInt32LE(data.length) === crc32(data, seed) ? data : undefined;
  } catch {
    return undefined;
  }
}

function writeCache(file, seed, script) {
  try {
    const directory = dirname(file);
    if (!makePrivate(dirname(directory)) || !makePrivate(directory)) return;
    const data = script.createCachedData();
    const checksum = Buffer.alloc(checksumBytes);
    checksum.writeUInt32LE(crc32(data, seed));
    // The checksum makes a partial or concurrent write harmless, so there is no temporary file to leave behind.
    fs.rmSync(file, { force: true });
    fs.writeFileSync(file, Buffer.concat([data, checksum]), { flag: 'wx', mode: 0o600 });
  } catch {
    // For example, the home directory is read-only or full.
  }
}

/** Creates a missing directory, but not in another account's home, as under sudo. Returns whether it is private. */
function makePrivate(directory) {
  if (!fs.existsSync(directory) && isPrivate(fs.statSync(dirname(directory)))) fs.mkdirSync(directory, 0o700);
  return isPrivate(fs.statSync(directory));
}

module.exports = { requireCached };
