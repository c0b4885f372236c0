// Options with a second long name.

import { Option } from 'commander';

/** An option that also accepts `alias`. Help lists it under `flags`, as earlier releases did, and names the alias. */
export function aliasedOption(flags: string, alias: string, description: string): Option {
  const option = new Option(`${alias}, ${flags}`, `${description}; also ${alias}`);
  option.flags = flags;
  return option;
}
