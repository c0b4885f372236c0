// `kvorum export`: writes keys and values as JSON lines, which users can read, edit and import.

import { copyCalls } from '../../client/copy-calls.js';
import type { Entry, KvorumClient, RangeSelection } from '../../client/index.js';
import { toJsonLine, bytesToJson } from '../../base/escapes.js';
import { countOf } from '../../base/plural.js';
import { clusterTagOf } from '../import/entry-lines.js';
import { suggestsOtherThanExport } from '../import/formats.js';
import { failOnStdoutWriteError, printMessage, writeData } from '../terminal/output.js';
import { AtomicFile } from './atomic-file.js';
import { readLeaseDeadlines } from './lease-deadlines.js';
import { checkExportTarget } from './replaced-backup.js';

export interface ExportOutputOptions {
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

export interface ExportSource {
  readonly entries: AsyncIterable<ExportedEntry>;
  /** Called after the last entry. */
  revision(): number;
  /** Called after the first entry. */
  clusterId(): string | undefined;
  /** When the entries' leases end, in Unix milliseconds. It lacks those that a copy does not carry. */
  readDeadlines(entries: readonly ExportedEntry[]): Promise<ReadonlyMap<number, { readonly expiresAtMs: number }>>;
}

/** Entries are written, and their leases looked up, in chunks of at most about this size. */
const chunkEntriesMax = 1_000;
const chunkBytesMax = 262_144;

export async function exportEntries(client: KvorumClient, options: ExportOptions): Promise<void> {
  const { range, revision, timeoutMs, signal } = options;
  const entries = client.range({ ...range, revision, timeoutMs, signal });
  await writeExport(
    {
      entries,
      revision: () => entries.revision ?? 0,
      clusterId: () => client[copyCalls]().clusterId,
      readDeadlines: (chunk) => readLeaseDeadlines(client, chunk, { timeoutMs, signal }),
    },
    options,
  );
}

/** `sourceFacts` are added to the JSON summary. */
export async function writeExport(
  source: ExportSource,
  { file, json }: ExportOutputOptions,
  sourceFacts: Readonly<Record<string, unknown>> = {},
): Promise<void> {
  failOnStdoutWriteError();
  if (file !== undefined && file !== '-') await checkExportTarget(file);
  const target = file === undefined || file === '-' ? undefined : await AtomicFile.create(file);
  const write = (lines: string): Promise<void> => target?.write(Buffer.from(lines)) ?? writeData(lines);
  let [written, left] = [0, 0];
  try {
    for await (const chunk of splitIntoChunks(source.entries)) {
      const deadlines = await source.readDeadlines(chunk);
      const copied = chunk.filter(({ leaseId }) => leaseId === 0 || deadlines.has(leaseId));
      const cluster = clusterTagOf(source.clusterId());
      written += copied.length;
      left += chunk.length - copied.length;
      await write(
        copied.map((entry) => formatEntryLine(entry, cluster, deadlines.get(entry.leaseId)?.expiresAtMs)).join(''),
      );
    }
    await target?.commit();
  } catch (error) {
    await target?.discard();
    throw error;
  }
  const facts = { revision: source.revision(), keys: written, leftOut: left, ...sourceFacts };
  const warning =
    file !== undefined && suggestsOtherThanExport(file)
      ? `the name ${file} suggests another format, but an export is always plain JSON lines; name it *.ndjson`
      : undefined;
  // With --json, stderr stays one line of JSON.
  if (json) return printMessage(toJsonLine(warning === undefined ? facts : { ...facts, warning }));
  if (warning !== undefined) printMessage(warning);
  const others = left === 0 ? '' : `; left out ${left} on leases of running clients, or on leases that have ended`;
  printMessage(`${countOf(written, 'key')} at revision ${facts.revision}${others}`);
}

async function* splitIntoChunks(entries: AsyncIterable<ExportedEntry>): AsyncGenerator<ExportedEntry[], void> {
  const chunk: ExportedEntry[] = [];
  let bytes = 0;
  for await (const entry of entries) {
    bytes += entry.key.length + entry.value.length;
    if (chunk.push(entry) < chunkEntriesMax && bytes < chunkBytesMax) continue;
    yield chunk.splice(0);
    bytes = 0;
  }
  if (chunk.length > 0) yield chunk;
}

function formatEntryLine({ key, value, modRevision }: ExportedEntry, cluster?: string, expiresAtMs?: number): string {
  const expiresAt = expiresAtMs === undefined ? undefined : new Date(expiresAtMs).toISOString();
  return `${toJsonLine({ ...bytesToJson('key', key), ...bytesToJson('value', value), expiresAt, modRevision, cluster })}\n`;
}
