// Support for string enums that are stored and sent as numeric codes.

/** Inverts a table of names and codes into an array indexed by code. */
export function namesByCode<W extends string>(codes: Readonly<Record<W, number>>): readonly W[] {
  const names: W[] = [];
  for (const name in codes) names[codes[name]] = name;
  return names;
}
