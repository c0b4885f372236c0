// Finds the user's source lines in a stack, which leaves out kvorum, Node and installed packages.

export interface CallSite {
  /** The innermost lines of the user's code, each as `file:line`. There is at least one. */
  readonly lines: readonly string[];
  /** Whether the user's code has called the kit, and not the client. */
  readonly isThroughKit: boolean;
}

type Frame = Pick<NodeJS.CallSite, 'getFileName' | 'getLineNumber'>;

const framesMax = 30;
const linesMax = 3;
/** The path of this file within the package's code. In a bundle it does not match, so the whole bundle counts as kvorum. */
const ownPathPattern = /testing\/explore\/requests\/call-sites\.[jt]s$/;
let packageDirectories: readonly string[] | undefined;

/**
 * Reads this file's name from a stack, with and without source maps. The module's URL would not do, because Jest and
 * bundlers cannot compile it to CommonJS.
 */
function findPackageDirectories(): string[] {
  const ownFrames = [false, true].flatMap((isMapped) => captureFrames(isMapped, captureFrames).slice(0, 1));
  return ownFrames.map((frame) => fileOf(frame).replace(ownPathPattern, '')).filter((directory) => directory !== '');
}

function fileOf(frame: Frame): string {
  return (frame.getFileName() ?? '').replaceAll('\\', '/');
}

/** `isForStory` applies source maps, which is too slow for the runs of the search. */
export function captureCallSite(isForStory: boolean): CallSite | undefined {
  return findUserLines(captureFrames(isForStory, captureCallSite));
}

/** The files of the current stack, including those of Node. */
export function captureStack(): string {
  return captureFrames(false, captureStack).map(fileOf).join('\n');
}

export function parseStack(stack: unknown): CallSite | undefined {
  return findUserLines(parseFrames(stack));
}

/** Returns the frames of the callers of `callee`. */
function captureFrames(isMapped: boolean, callee: (...args: never[]) => unknown): Frame[] {
  const { stackTraceLimit } = Error;
  const prepareStackTrace: unknown = Reflect.get(Error, 'prepareStackTrace');
  const holder: { stack?: string | Frame[] } = {};
  Error.stackTraceLimit = framesMax;
  if (!isMapped) Error.prepareStackTrace = (_error, frames) => frames;
  try {
    Error.captureStackTrace(holder, callee);
    const { stack } = holder;
    return Array.isArray(stack) ? stack : parseFrames(stack);
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace);
  }
}

function parseFrames(stack: unknown): Frame[] {
  return String(stack)
    .split('\n')
    .flatMap((text): Frame[] => {
      const [, file, line] = /^\s+at (?:async )?(?:[^(]* \()?(.+):(\d+):\d+\)?$/.exec(text) ?? [];
      return file === undefined ? [] : [{ getFileName: () => file, getLineNumber: () => Number(line) }];
    });
}

/** Reads the line numbers of the user's frames only, because V8 computes each on demand. */
function findUserLines(frames: readonly Frame[]): CallSite | undefined {
  packageDirectories ??= findPackageDirectories();
  const lines: string[] = [];
  let isThroughKit = false;
  for (const frame of frames) {
    const file = fileOf(frame);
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
