// Finds the user's source lines in a stack, which leaves out kvorum, Node and installed packages.

import { fileURLToPath } from 'node:url';

export interface CallSite {
  /** The innermost lines of the user's code, each as `file:line`. There is at least one. */
  readonly lines: readonly string[];
  /** Whether the user's code has called the kit, and not the client. */
  readonly isThroughKit: boolean;
}

type Frame = Pick<NodeJS.CallSite, 'getFileName' | 'getLineNumber'>;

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
  const holder: { stack?: string | Frame[] } = {};
  Error.stackTraceLimit = framesMax;
  if (!isForStory) Error.prepareStackTrace = (_error, frames) => frames;
  try {
    Error.captureStackTrace(holder, captureCallSite);
    const { stack } = holder;
    return Array.isArray(stack) ? findUserLines(stack) : parseStack(stack);
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace);
  }
}

export function parseStack(stack: unknown): CallSite | undefined {
  const frames = String(stack)
    .split('\n')
    .map((text): Frame => {
      const [, file = null, line] = /^\s+at (?:async )?(?:[^(]* \()?(.+):(\d+):\d+\)?$/.exec(text) ?? [];
      return { getFileName: () => file, getLineNumber: () => Number(line) };
    });
  return findUserLines(frames);
}

/** Reads the line numbers of the user's frames only, because V8 computes each on demand. */
function findUserLines(frames: readonly Frame[]): CallSite | undefined {
  const lines: string[] = [];
  let isThroughKit = false;
  for (const frame of frames) {
    const file = (frame.getFileName() ?? '').replaceAll('\\', '/');
    if (file === '' || file.startsWith('node:') || file.includes('<anonymous>')) continue;
    const directory = packageDirectories.find((candidate) => file.startsWith(candidate));
    if (directory !== undefined) isThroughKit ||= lines.length === 0 && file.startsWith('kit/', directory.length);
    else if (!file.includes('/node_modules/')) lines.push(`${file}:${frame.getLineNumber()}`);
    if (lines.length === linesMax) break;
  }
  return lines.length === 0 ? undefined : { lines, isThroughKit };
}

/** The innermost line without its directory. */
export function formatCallSite({ lines: [line = ''] }: CallSite): string {
  return line.slice(line.lastIndexOf('/') + 1);
}
