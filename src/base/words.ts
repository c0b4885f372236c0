// Support for string enums that are stored and sent as numeric codes.

/** Inverts a table of names and codes into an array indexed by code. */
export function wordsByNumber<W extends string>(numbers: Readonly<Record<W, number>>): readonly W[] {
  const words: W[] = [];
  for (const word in numbers) words[numbers[word]] = word;
  return words;
}
