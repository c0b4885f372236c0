// Reads the process's file descriptor limit and current usage at startup. Node has already raised the soft
// limit to the hard one by then. This file imports nothing from kvorum, because it runs before the other
// modules load, and loading needs descriptors too.

import { readdirSync, readFileSync } from 'node:fs';
import { hasProcFiles } from '../../base/platform.js';

export interface OpenFileLimit {
  /** The limit on open descriptors of all kinds, including sockets. */
  readonly limit: number;
  /** Where the limit was read from. */
  readonly source: 'the system' | "Node's report" | 'an assumed default';
  /** The number of open descriptors; `undefined` if the system does not report it. */
  readonly openCount: number | undefined;
}

/** The common default, assumed if the limit cannot be read. */
const assumedLimit = 1_024;
/** Stands for no limit. */
const limitWhenUnlimited = 1_048_576;

/**
 * Loading the server opens about a hundred module files at once. With fewer descriptors than this it fails
 * midway, with an obscure error about an arbitrary file.
 */
export const startupFileLimitMin = 128;

/** Why a node cannot even be loaded into this process; `undefined` when it can. */
export function describeLowFileLimit({ limit }: Pick<OpenFileLimit, 'limit'>): string | undefined {
  if (limit >= startupFileLimitMin) return undefined;
  return `the file descriptor limit is ${limit}, but a node needs at least ${startupFileLimitMin}: start it with ulimit -n ${startupFileLimitMin} or more`;
}

export function readOpenFileLimit(): OpenFileLimit {
  const openCount = countOpenFiles();
  const fromProc = readProcLimit();
  if (fromProc !== undefined) return { limit: fromProc, source: 'the system', openCount };
  const reported = parseLimit(readProcessReportLimit());
  if (reported !== undefined) return { limit: reported, source: "Node's report", openCount };
  return { limit: assumedLimit, source: 'an assumed default', openCount };
}

/** The soft limit in the text of `/proc/self/limits`. */
export function parseSoftLimit(text: string): number | undefined {
  return parseLimit(/^Max open files\s+(\S+)/m.exec(text)?.[1]);
}

function readProcLimit(): number | undefined {
  if (!hasProcFiles) return undefined;
  try {
    return parseSoftLimit(readFileSync('/proc/self/limits', 'latin1'));
  } catch {
    // A sandbox may hide /proc.
    return undefined;
  }
}

/** Node's diagnostic report has the limit on all systems except Windows, but is slower to produce. */
function readProcessReportLimit(): unknown {
  const report = process.report.getReport() as { userLimits?: { open_files?: { soft?: unknown } } };
  return report.userLimits?.open_files?.soft;
}

function parseLimit(value: unknown): number | undefined {
  if (value === 'unlimited') return limitWhenUnlimited;
  const limit = Number(value);
  return value !== undefined && Number.isSafeInteger(limit) && limit > 0
    ? Math.min(limit, limitWhenUnlimited)
    : undefined;
}

function countOpenFiles(): number | undefined {
  if (!hasProcFiles) return undefined;
  try {
    // Exclude the descriptor of this directory listing.
    return readdirSync('/proc/self/fd').length - 1;
  } catch {
    return undefined;
  }
}
