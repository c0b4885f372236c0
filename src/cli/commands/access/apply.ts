// `kvorum access export` and `apply`: the users and roles as one file.

import type { Command } from 'commander';
import { readFile, stat } from 'node:fs/promises';
import { diffDefinitions, parseDefinitions } from '../../../client/access/difference.js';
import { KvorumError, type AccessTable } from '../../../client/index.js';
import { AtomicFile } from '../../backups/atomic-file.js';
import { toJsonLine } from '../../../base/escapes.js';
import { UsageError } from '../../terminal/exit-codes.js';
import { checkPrefixEnds } from '../../terminal/literal-prefix.js';
import { readStdin, type ClientFlags } from '../../terminal/options.js';
import { printMessage, failOnStdoutWriteError, writeData, writeJson, writeLine } from '../../terminal/output.js';
import { parseAccessFile, tableToJson, tableToYaml, withoutTokenHashes, type AccessFile } from './file.js';
import { listNewPrefixes } from './grants.js';
import { withAccessApi } from './shared.js';

export interface ApplyFlags extends ClientFlags {
  readonly dryRun?: boolean;
}

interface AccessTableChange {
  readonly action: 'add' | 'change' | 'remove';
  readonly kind: 'user' | 'role';
  readonly name: string;
}

const fileBytesMax = 64 * 1_048_576;

export async function runExport(path: string, flags: ClientFlags): Promise<void> {
  failOnStdoutWriteError();
  const table = await withAccessApi(flags, (access) => access.table());
  const text = flags.json ? `${toJsonLine(tableToJson(table))}\n` : tableToYaml(table);
  if (path === '-') return writeData(text);
  const file = await AtomicFile.create(path);
  try {
    await file.write(Buffer.from(text));
    await file.commit();
  } catch (error) {
    await file.discard();
    throw error;
  }
}

export async function runApply(path: string, flags: ApplyFlags, command: Command): Promise<void> {
  const name = path === '-' ? 'stdin' : path;
  const file = parseAccessFile(path === '-' ? await readStdin() : await readFileOrStdin(path), name);
  const { dryRun = false } = flags;
  if (file.users.some(({ tokenHashes = [] }) => tokenHashes.length > 0))
    printMessage('tokenHashes is ignored: it applies only when a cluster is founded or restored');
  const { version, changes } = await withAccessApi(flags, async (access) => {
    const table = await access.table();
    const found = diffAccessTable(table, file);
    // Check the version only if there are changes. A file that is already applied then causes no conflict, so
    // the command can be repeated.
    if (found.length > 0) checkVersion(table, file, name);
    checkPrefixEnds(command, listNewPrefixes(table, file.roles));
    const after =
      dryRun || found.length === 0
        ? table
        : await access.replace(withoutTokenHashes(file), { ifVersion: table.version });
    return { version: after.version, changes: found };
  });
  if (flags.json) return writeJson({ version, dryRun, changes });
  for (const change of changes) await writeLine(`${change.action} ${change.kind} ${change.name}`);
  const outcome = changes.length === 0 ? 'no changes' : dryRun ? 'dry run: nothing was changed' : 'applied';
  await writeLine(`${outcome} (version ${version})`);
}

/** Throws `UsageError`. */
export async function readAccessFile(path: string): Promise<AccessFile> {
  return parseAccessFile(await readFileOrStdin(path), path);
}

async function readFileOrStdin(path: string): Promise<Uint8Array> {
  try {
    const { size } = await stat(path);
    if (size > fileBytesMax) throw new Error(`it has ${size} bytes, and the limit is ${fileBytesMax}`);
    return await readFile(path);
  } catch (error) {
    throw new UsageError(`cannot read ${path}: ${(error as Error).message}`);
  }
}

function checkVersion({ version }: AccessTable, file: AccessFile, name: string): void {
  if (file.version === undefined || file.version === version) return;
  throw new KvorumError(
    'CONFLICT',
    `${name} is based on version ${file.version} of the access table, which is at version ${version}; nothing was changed. Export it again, or remove the field version to overwrite the other changes`,
    { details: { version } },
  );
}

function diffAccessTable(table: AccessTable, file: AccessFile): AccessTableChange[] {
  const existing = {
    user: new Set(table.users.map(({ name }) => name)),
    role: new Set(table.roles.map(({ name }) => name)),
  };
  return diffDefinitions(parseDefinitions(table), parseDefinitions(withoutTokenHashes(file))).flatMap(
    (change): AccessTableChange[] => {
      if (!('name' in change)) return [];
      const { name } = change;
      const kind = change.kind === 'putRole' || change.kind === 'removeRole' ? 'role' : 'user';
      if (change.kind === 'removeRole' || change.kind === 'removeUser') return [{ action: 'remove', kind, name }];
      return [{ action: existing[kind].has(name) ? 'change' : 'add', kind, name }];
    },
  );
}
