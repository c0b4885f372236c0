// Parses command-line options that several benchmarks have.

/** Returns the choices that a comma-separated list names, in the order of `choices`. Without a list, it returns all. */
export function parseChoices(flag: string, list: string | undefined, choices: readonly string[]): string[] {
  const names = list?.split(',') ?? choices;
  const unknown = names.find((name) => !choices.includes(name));
  if (unknown !== undefined) throw new Error(`${flag} has the unknown name "${unknown}": use ${choices.join(', ')}`);
  return choices.filter((name) => names.includes(name));
}
