// Suggests the option that a user has probably left out when a command gets one argument too many.

import type { Command } from 'commander';

/** Returns the command line to use, or `undefined` if there is no likely one. */
export function suggestForExcessArgument(command: Command): string | undefined {
  const { args, options, registeredArguments } = command;
  // Only plain words are repeated, so that the suggestion is safe to paste into a shell.
  const show = (index: number, placeholder: string): string =>
    /^[\w/][\w/.:@-]{0,99}$/.test(args[index] ?? '') ? (args[index] as string) : placeholder;
  const start = `kvorum ${command.name()}`;
  if (command.parent?.parent !== null) return undefined;
  if (command.name() === 'ttl') return `${start} --set ${show(1, '<time>')} ${show(0, '<key>')}`;
  if (command.name() === 'put' && args.length === 3 && /^\d+(ms|[smhd])$/.test(args[2] ?? ''))
    return `${start} --ttl ${show(2, '<time>')} ${show(0, '<key>')} <value>`;
  if (registeredArguments.length > 0 || !options.some(({ long }) => long === '--start')) return undefined;
  if (args.length === 2) return `${start} --start ${show(0, '<key>')} --end ${show(1, '<key>')}`;
  return `${start} --prefix ${show(0, '<prefix>')}`;
}
