// `kvorum backup save --salvage`: saves what is readable from a corrupt data directory, and lists the rest.

import { isUtf8 } from 'node:buffer';
import { realpath } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';
import { openSalvagedBackup } from '../../server/backup/salvage.js';
import type { SalvageFinding } from '../../server/backup/salvage-report.js';
import { toJsonLine, escapeControls } from '../../base/escapes.js';
import { exitCodes, UsageError } from '../terminal/exit-codes.js';
import { printMessage, writeLine } from '../terminal/output.js';
import { salvageWarning } from './description.js';
import { saveBackup, chooseScratchDirectory, type SaveOptions } from './save.js';

export interface SalvageFlags {
  readonly currentOnly?: boolean;
  readonly withoutAccessControl?: boolean;
}

export async function salvageDataDirectory(
  dataDirectory: string,
  { currentOnly = false, withoutAccessControl: mayLoseAccess = false }: SalvageFlags,
  options: SaveOptions,
): Promise<void> {
  const { file = 'kvorum', json } = options;
  const scratchDirectory = chooseScratchDirectory(options, dataDirectory);
  await checkOutsideDataDirectory(dirname(scratchDirectory), dataDirectory);
  if (file !== '-') await checkOutsideDataDirectory(dirname(file), dataDirectory);
  // LevelDB creates its files with the process's umask.
  process.umask(0o077);
  if (!json) printMessage(`salvaging ${dataDirectory}`);
  await using source = await openSalvagedBackup({
    dataDirectory,
    scratchDirectory,
    currentOnly,
    mayLoseAccess,
  });
  await saveBackup(source, options);
  const { salvage } = source.header;
  if (salvage !== undefined) process.exitCode = exitCodes.safety;
  for (const finding of source.findings) {
    const line = json ? toJsonLine(findingToJson(finding)) : formatFinding(finding);
    if (file === '-') printMessage(line);
    else await writeLine(line);
  }
  if (json) return;
  if (source.mayLackWrites) printMessage("the node's repair from the other members had not finished");
  printMessage(salvage === undefined ? 'nothing is missing: this is an ordinary backup' : salvageWarning);
}

async function checkOutsideDataDirectory(output: string, dataDirectory: string): Promise<void> {
  const resolved = (path: string): Promise<string> =>
    realpath(path).catch((error: unknown) => {
      throw new UsageError(`cannot use ${path}: ${(error as Error).message}`);
    });
  if (!join(await resolved(output), sep).startsWith(join(await resolved(dataDirectory), sep))) return;
  throw new UsageError(
    `a salvage does not write to the data directory ${dataDirectory}: give a file outside it, preferably on another disk`,
  );
}

/** A key is given as in an export: as text, or else in base64. */
function findingToJson(finding: SalvageFinding): object {
  if (!('key' in finding)) return finding;
  const bytes = Buffer.from(finding.key, 'latin1');
  const key = isUtf8(bytes) ? { key: bytes.toString() } : { keyBase64: bytes.toString('base64') };
  return { kind: finding.kind, ...key, text: finding.text };
}

function formatFinding(finding: SalvageFinding): string {
  const key = 'key' in finding ? ` key ${toJsonLine(Buffer.from(finding.key, 'latin1').toString())}` : '';
  return `${finding.kind}${key}: ${escapeControls(finding.text)}`;
}
