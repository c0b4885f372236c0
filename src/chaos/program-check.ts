// Evaluates the records of the user's programs. A command or check must exit with code 0, and a service
// must not exit by itself. No side effects.

import { formatCount } from './format.js';
import type { OutputLine, ProgramRecord } from './programs.js';

export interface ProgramResult {
  readonly result: 'holds' | 'violated' | 'skipped';
  readonly words: string;
}

export function checkProgram({ role, commandLine, processes, lines }: ProgramRecord): ProgramResult {
  const name = `\`${commandLine}\``;
  const [failure, ...more] = processes.filter(({ outcome }) => outcome === 'failed');
  if (failure !== undefined) {
    const rule = role === 'app' ? ', but a service must keep running' : '';
    const repeats = more.length === 0 ? '' : ` (and failed ${formatCount(more.length, 'more time')})`;
    const last = findLastMessage(lines.filter(({ atNs }) => atNs >= failure.fromNs && atNs <= failure.toNs));
    const output = last === undefined ? '' : `; its last output: ${last.text}`;
    return { result: 'violated', words: `${name} ${failure.description}${rule}${repeats}${output}` };
  }
  const last = processes.at(-1);
  if (last === undefined) return { result: 'skipped', words: `${name} was not run` };
  if (role !== 'app')
    return { result: last.outcome === 'succeeded' ? 'holds' : 'skipped', words: `${name} ${last.description}` };
  return { result: 'holds', words: `${name} never exited by itself, in ${formatCount(processes.length, 'start')}` };
}

/** After an uncaught error, Node prints the stack and its version. The error's own line says more. */
function findLastMessage(lines: readonly OutputLine[]): OutputLine | undefined {
  const last = lines.findLast(({ text }) => text.trim() !== '');
  if (!/^Node\.js v\d/.test(last?.text ?? '')) return last;
  return lines.findLast(({ text }) => /^\w*Error\b/.test(text)) ?? last;
}
