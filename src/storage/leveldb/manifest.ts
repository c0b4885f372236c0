// Reads the manifest of a LevelDB directory, which lists the tables and logs in use. Reading is safe while
// LevelDB appends to the manifest, because an unfinished last record is ignored. Source: LevelDB's
// db/version_edit.cc.

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { FieldReader } from './bytes.js';
import { readRecords } from './log-records.js';

/** The state described by LevelDB's manifest. */
export interface Manifest {
  /** Logs with lower numbers are already in the tables. */
  readonly firstLogNumber: number;
  /** All operations through this sequence number are in the tables or in the logs. */
  readonly lastSequence: number;
  /** The size in bytes of each table in use, keyed by table number. */
  readonly tableBytesByNumber: ReadonlyMap<number, number>;
}

/** The field tags of a manifest record. */
export const manifestTags = {
  comparator: 1,
  logNumber: 2,
  nextFile: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedFile: 6,
  newFile: 7,
  previousLog: 9,
} as const;

/** The manifest that CURRENT names, or a description of what is corrupt. */
export async function readManifest(directory: string): Promise<Manifest | string> {
  if (!existsSync(join(directory, 'CURRENT'))) return 'its file CURRENT is missing';
  const readCurrent = (): Promise<string> => readFile(join(directory, 'CURRENT'), 'latin1');
  const current = await readCurrent();
  const name = /^(MANIFEST-\d+)\n$/.exec(current)?.[1];
  if (name === undefined || !existsSync(join(directory, name))) {
    // LevelDB replaces the manifest when a database is reopened, which may happen during a scrub.
    if ((await readCurrent()) !== current) return await readManifest(directory);
    return 'its file CURRENT does not name an existing MANIFEST';
  }
  const manifest = { firstLogNumber: 0, lastSequence: 0, tableBytesByNumber: new Map<number, number>() };
  let badOffset: number | undefined;
  for await (const record of readRecords(join(directory, name))) {
    if (record.kind === 'bad') badOffset ??= record.offset;
    // Each record is synced before the next one is begun, so only the last one may be torn.
    if (record.kind === 'bad' && record.isBitRot !== true) continue;
    if (record.kind === 'bad' || badOffset !== undefined) return `its file ${name} is damaged at offset ${badOffset}`;
    const fields = new FieldReader(record.bytes);
    while (!fields.isAtEnd) if (!applyField(fields, manifest)) return `its file ${name} cannot be parsed`;
  }
  return manifest;
}

function applyField(
  fields: FieldReader,
  manifest: { firstLogNumber: number; lastSequence: number; readonly tableBytesByNumber: Map<number, number> },
): boolean {
  switch (fields.readVarint()) {
    case manifestTags.logNumber:
      manifest.firstLogNumber = fields.readVarint();
      break;
    case manifestTags.lastSequence:
      manifest.lastSequence = fields.readVarint();
      break;
    case manifestTags.nextFile:
    case manifestTags.previousLog:
      fields.readVarint();
      break;
    case manifestTags.comparator:
      fields.readBytes();
      break;
    case manifestTags.compactPointer:
      fields.readVarint();
      fields.readBytes();
      break;
    case manifestTags.deletedFile:
      fields.readVarint();
      manifest.tableBytesByNumber.delete(fields.readVarint());
      break;
    case manifestTags.newFile: {
      fields.readVarint();
      const table = fields.readVarint();
      manifest.tableBytesByNumber.set(table, fields.readVarint());
      fields.readBytes();
      fields.readBytes();
      break;
    }
    default:
      return false;
  }
  return !fields.isPastEnd;
}
