// `kvorum export`: writes keys and values as JSON lines, which users can read, edit and import.

import type { Entry, KvorumClient, RangeSelection } from '../../client/index.js';
import { toJsonLine, bytesToJson } from '../../base/escapes.js';
import { countOf } from '../../base/plural.js';
import { suggestsOtherThanExport } from '../import/formats.js';
import { failOnStdoutWriteError, printMessage, writeData } from '../terminal/output.js';
import { AtomicFile } from './atomic-file.js';

export interface ExportOutputOptions {
  /** Include keys that are attached to a lease. */
  readonly includesLeased: boolean;
  /** `undefined` or `-` means stdout. */
  readonly file: string | undefined;
  readonly json: boolean;
}

export interface ExportOptions extends ExportOutputOptions {
  readonly range: RangeSelection | undefined;
  readonly revision: number | undefined;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

type ExportedEntry = Pick<Entry, 'key' | 'value' | 'modRevision' | 'leaseId'>;

/** `revision` is read after the last entry. */
type ExportedEntries = AsyncIterable<ExportedEntry> & { readonly revision: number | undefined };

/** Output is written in chunks of about this many characters. */
const chunkLength = 65_536;

export async function exportEntries(client: KvorumClient, options: ExportOptions): Promise<void> {
  const { range, revision, timeoutMs, signal } = options;
  await writeExport(client.range({ ...range, revision, timeoutMs, signal }), options);
}

/** `sourceFacts` are added to the JSON summary. */
export async function writeExport(
  entries: ExportedEntries,
  { includesLeased, file, json }: ExportOutputOptions,
  sourceFacts: Readonly<Record<string, unknown>> = {},
): Promise<void> {
  failOnStdoutWriteError();
  const target = file === undefined || file === '-' ? undefined : await AtomicFile.create(file);
  const write = (lines: string): Promise<void> => target?.write(Buffer.from(lines)) ?? writeData(lines);
  let [written, left] = [0, 0];
  try {
    let lines = '';
    for await (const entry of entries) {
      if (!includesLeased && entry.leaseId !== 0) {
        left++;
        continue;
      }
      written++;
      lines += `${formatEntryLine(entry)}\n`;
      if (lines.length < chunkLength) continue;
      await write(lines);
      lines = '';
    }
    if (lines !== '') await write(lines);
    await target?.commit();
  } catch (error) {
    await target?.discard();
    throw error;
  }
  const facts = { revision: entries.revision ?? 0, keys: written, leftOut: left, ...sourceFacts };
  const warning =
    file !== undefined && suggestsOtherThanExport(file)
      ? `the name ${file} suggests another format, but an export is always plain JSON lines; name it *.ndjson`
      : undefined;
  // With --json, stderr stays one line of JSON.
  if (json) return printMessage(toJsonLine(warning === undefined ? facts : { ...facts, warning }));
  if (warning !== undefined) printMessage(warning);
  const others =
    left === 0
      ? ''
      : `; skipped ${left} attached to a lease or with a TTL (use --leased to export them as permanent keys)`;
  printMessage(`${countOf(written, 'key')} at revision ${facts.revision}${others}`);
}

function formatEntryLine({ key, value, modRevision }: ExportedEntry): string {
  return toJsonLine({ ...bytesToJson('key', key), ...bytesToJson('value', value), modRevision });
}
