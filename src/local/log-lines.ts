// Formats a node's JSON log lines as text, for commands that run nodes in the foreground.

import { escapeControls } from '../base/escapes.js';

const levelNamesByNumber = new Map([
  [10, 'trace'],
  [20, 'debug'],
  [30, 'info'],
  [40, 'warning'],
  [50, 'error'],
  [60, 'fatal'],
]);

const hiddenFields = new Set(['level', 'time', 'pid', 'hostname', 'msg', 'event', 'node', 'nodeId', 'name']);

/** Parses a JSON log line. Returns `undefined` for any other line. */
export function parseLogRecord(line: string): Readonly<Record<string, unknown>> | undefined {
  if (!line.startsWith('{')) return undefined;
  try {
    return JSON.parse(line) as Record<string, unknown>;
  } catch {
    return undefined;
  }
}

/**
 * Formats `{"level":40,"msg":"slow disk","ms":80}` as the single line `warning: slow disk (ms 80)`. Other
 * lines are returned unchanged.
 */
export function formatLogLine(line: string): string {
  const record = parseLogRecord(line);
  const message = record?.['msg'];
  if (record === undefined || typeof message !== 'string') return line;
  const level = levelNamesByNumber.get(Number(record['level'])) ?? String(record['level']);
  const fields = Object.entries(record)
    .filter(([name]) => !hiddenFields.has(name))
    .map(([name, value]) => `${name} ${typeof value === 'object' ? JSON.stringify(value) : String(value)}`);
  return escapeControls(`${level}: ${message}${fields.length === 0 ? '' : ` (${fields.join(', ')})`}`);
}
