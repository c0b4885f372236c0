// Finds the user's source lines in a stack, which leaves out kvorum, Node and installed packages.

import { fileURLToPath } from 'node:url';

export interface CallSite {
  /** The innermost lines of the user's code, each as `file:line`. There is at least one. */
  readonly lines: readonly string[];
  /** Whether the user's code has called the kit, and not the client. */
  readonly isThroughKit: boolean;
}

const framesMax = 30;
const linesMax = 3;
const packageUrl = new URL('../../../', import.meta.url);
/** A test runner may name files by their paths, with either separator. */
const packageDirectories = [packageUrl.href, ...(packageUrl.protocol === 'file:' ? [toPath(packageUrl)] : [])];

function toPath(url: URL): string {
  return fileURLToPath(url).replaceAll('\\', '/');
}

/** `isForStory` applies source maps, which is too slow for the runs of the search. */
export function captureCallSite(isForStory: boolean): CallSite | undefined {
  const { stackTraceLimit } = Error;
  const prepareStackTrace: unknown = Reflect.get(Error, 'prepareStackTrace');
  const holder: { stack?: string } = {};
  Error.stackTraceLimit = framesMax;
  if (!isForStory) Error.prepareStackTrace = formatFrames;
  try {
    Error.captureStackTrace(holder, captureCallSite);
    return parseStack(holder.stack);
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace);
  }
}

function formatFrames(_error: Error, frames: NodeJS.CallSite[]): string {
  return frames.map((frame) => `    at ${frame.getFileName() ?? 'node:'}:${frame.getLineNumber()}:0`).join('\n');
}

export function parseStack(stack: unknown): CallSite | undefined {
  const lines: string[] = [];
  let isThroughKit = false;
  for (const text of String(stack).split('\n')) {
    const location = /^\s+at (?:async )?(?:[^(]* \()?(.+:\d+):\d+\)?$/.exec(text)?.[1]?.replaceAll('\\', '/');
    if (location === undefined || location.startsWith('node:') || location.includes('<anonymous>')) continue;
    const directory = packageDirectories.find((candidate) => location.startsWith(candidate));
    if (directory !== undefined) isThroughKit ||= lines.length === 0 && location.startsWith('kit/', directory.length);
    else if (!location.includes('/node_modules/')) lines.push(location);
    if (lines.length === linesMax) break;
  }
  return lines.length === 0 ? undefined : { lines, isThroughKit };
}

/** The innermost line without its directory. */
export function formatCallSite({ lines: [line = ''] }: CallSite): string {
  return line.slice(line.lastIndexOf('/') + 1);
}
