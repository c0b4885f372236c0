// Saves an encrypted backup, uploads it with rclone, and deletes the cluster's oldest copies. The chart's CronJob and
// the systemd service both run this script. Its arguments go to `kvorum backup save`. See docs/operations/offsite.md.
//
// On an object store, rclone treats a missing file as an empty directory, and `hashsum` and `moveto` then succeed. The
// script therefore checks the result of each step instead of relying on its exit code.

import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const kvorumPath = fileURLToPath(new URL('../../bin/kvorum.js', import.meta.url));
const keepMax = 10_000;
/** A younger partial upload may belong to a job that is still running on another machine. */
const abandonedAfterMs = 24 * 3_600_000;
/** How long a failed job tries to remove its upload. systemd and Kubernetes wait 30 seconds for a job to stop. */
const cleanupTimeoutMs = 15_000;
const namePattern = /^offsite-(\d{8}T\d{9}Z)-([0-9a-f]+)-[0-9a-f]{16}\.backup\.age(\.partial)?$/;

class SettingError extends Error {}

function readSettings(environment) {
  const remote = environment.KVORUM_OFFSITE_REMOTE?.trim() ?? '';
  // rclone takes a path without a remote for a local directory, so the copies would never leave this machine. The
  // value is not quoted, because a connection string can hold a password.
  if (!/^[\w.+@][\w.+@ -]*:.+$/.test(remote)) {
    throw new SettingError(
      "KVORUM_OFFSITE_REMOTE must be the name of a remote in rclone's configuration, a colon and a directory, such as offsite:bucket/shop",
    );
  }
  const keep = environment.KVORUM_OFFSITE_KEEP?.trim() ?? '';
  if (!/^[1-9]\d*$/.test(keep) || Number(keep) > keepMax) {
    throw new SettingError(
      `KVORUM_OFFSITE_KEEP must be the number of copies to keep, from 1 to ${keepMax}, not ${JSON.stringify(keep)}`,
    );
  }
  return { directory: remote.endsWith('/') ? remote : `${remote}/`, keep: Number(keep) };
}

/** Resolves with the program's standard output once it has exited with 0. Its messages go to the job's log. */
function run(title, program, args, signal, input = '') {
  signal.throwIfAborted();
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'], signal });
    let output = '';
    let startError;
    child.stdout.setEncoding('utf8').on('data', (text) => (output += text));
    // A program that exits without reading its input is reported by its exit code.
    child.stdin.on('error', () => undefined).end(input);
    child.on('error', (error) => (startError = error));
    child.on('close', (code, exitSignal) => {
      if (signal.aborted) reject(signal.reason);
      else if (startError?.code === 'ENOENT') reject(new Error(`${program} was not found: install it in the PATH`));
      else if (startError !== undefined) reject(new Error(`cannot run ${program}: ${startError.message}`));
      else if (code === 0) resolve(output);
      else reject(new Error(`${title} failed with ${exitSignal ?? `exit code ${code}`}; its messages are above`));
    });
  });
}

function rclone(args, signal, input) {
  return run(`rclone ${args[0]}`, 'rclone', [...args, '--ask-password=false'], signal, input);
}

function formatTime(unixMs) {
  return new Date(unixMs).toISOString().replace(/[-:.]/g, '');
}

async function saveBackup(scratchDirectory, saveArgs, signal) {
  // The command verifies the backup, and refuses this name unless it has a key to encrypt to.
  const file = join(scratchDirectory, 'offsite.backup.age');
  const args = [kvorumPath, 'backup', 'save', file, '--json', ...saveArgs];
  const report = await run('kvorum backup save', process.execPath, args, signal);
  const { clusterId, savedMs, revision, bytes } = JSON.parse(report);
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(file, { signal })) hash.update(chunk);
  const sha256 = hash.digest('hex');
  const name = `offsite-${formatTime(savedMs)}-${clusterId}-${sha256.slice(0, 16)}.backup.age`;
  return { file, name, sha256, clusterId, savedMs, revision, bytes };
}

/** The backup gets its final name only after it was downloaded again and found to be intact. */
async function upload({ file, name, sha256 }, directory, signal) {
  const partialName = `${name}.partial`;
  try {
    await rclone(['copyto', file, directory + partialName], signal);
    const downloaded = await rclone(['hashsum', 'sha256', '--download', directory + partialName], signal);
    if (!downloaded.startsWith(`${sha256} `)) {
      throw new Error(`the upload ${directory}${partialName} is missing, or differs from the backup`);
    }
    await rclone(['moveto', directory + partialName, directory + name], signal);
  } catch (error) {
    // The first error names the cause. If the file cannot be removed now, a later job removes it.
    await deleteFiles([partialName], directory, AbortSignal.timeout(cleanupTimeoutMs)).catch(() => undefined);
    throw error;
  }
}

/** The copies and partial uploads of the cluster in the directory itself, newest first. */
async function listCopies(clusterId, directory, signal) {
  const flags = ['--files-only', '--no-modtime', '--no-mimetype', '--include', 'offsite-*'];
  const entries = JSON.parse(await rclone(['lsjson', directory, ...flags], signal));
  return entries
    .flatMap(({ Path: name, Size: bytes }) => {
      const [, time, owner, partial] = namePattern.exec(name) ?? [];
      return owner === clusterId ? [{ name, bytes, time, isPartial: partial !== undefined }] : [];
    })
    .sort((a, b) => (a.name < b.name ? 1 : -1));
}

/**
 * The names to delete once `newest` is uploaded. Copies with a later date, from a clock that was wrong or from a
 * concurrent job, neither count nor are deleted, so they never displace the newest backup.
 */
function selectExpired(copies, newest, keep) {
  const older = copies.filter(({ name, isPartial }) => !isPartial && name < newest.name);
  const abandonedBefore = formatTime(newest.savedMs - abandonedAfterMs);
  const abandoned = copies.filter(({ time, isPartial }) => isPartial && time < abandonedBefore);
  return [...older.slice(keep - 1), ...abandoned].map(({ name }) => name);
}

/** Skips files that are already gone. */
async function deleteFiles(names, directory, signal) {
  if (names.length > 0) await rclone(['delete', directory, '--files-from-raw', '-'], signal, `${names.join('\n')}\n`);
}

async function copyOffsite({ directory, keep }, scratchDirectory, signal) {
  const backup = await saveBackup(scratchDirectory, process.argv.slice(2), signal);
  await upload(backup, directory, signal);
  const copies = await listCopies(backup.clusterId, directory, signal);
  if (!copies.some(({ name, bytes }) => name === backup.name && bytes === backup.bytes)) {
    throw new Error(`${directory} does not list ${backup.name} with ${backup.bytes} bytes after the upload`);
  }
  console.log(`uploaded and verified ${directory}${backup.name}: revision ${backup.revision}, ${backup.bytes} bytes`);
  const expired = selectExpired(copies, backup, keep);
  await deleteFiles(expired, directory, signal).catch((error) => {
    throw new Error(`the backup was uploaded, but old copies could not be deleted: ${error.message}`);
  });
  for (const name of expired) console.log(`deleted ${directory}${name}`);
}

const stopping = new AbortController();
for (const name of ['SIGTERM', 'SIGINT']) process.on(name, () => stopping.abort(new Error(`stopped by ${name}`)));

try {
  const settings = readSettings(process.env);
  const scratchDirectory = await mkdtemp(join(tmpdir(), 'kvorum-offsite-'));
  try {
    await copyOffsite(settings, scratchDirectory, stopping.signal);
  } finally {
    await rm(scratchDirectory, { recursive: true, force: true });
  }
} catch (error) {
  console.error(`error: the off-site copy failed: ${error.message}`);
  process.exitCode = error instanceof SettingError ? 2 : 1;
}
