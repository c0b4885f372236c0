// Reads and writes JSON without changing the digits of an integer. Programs in other languages store 64-bit integers,
// which `JSON.parse` rounds.

/** TypeScript's library lacks this function. */
const { rawJSON } = JSON as unknown as { readonly rawJSON: (text: string) => unknown };

/** Every integer of up to 15 digits survives. Digits after a quote or a decimal point are not an integer. */
const longIntegerPattern = /(?:^|[\s:,[-])\d{16}/;

/** Like `JSON.parse`, but an integer that a number would write with other digits becomes a bigint, and is added to `found`. */
export function parseExactly(text: string, found: bigint[] = []): unknown {
  if (!longIntegerPattern.test(text)) return JSON.parse(text);
  return parseWithNumbers(text, (number, source) => {
    if (!/^-?\d{16,}$/.test(source) || keepsDigits(source)) return number;
    found.push(BigInt(source));
    return found.at(-1);
  });
}

/** Like `JSON.parse`, but a number that `JSON.stringify` would spell differently becomes a token that it writes as it was. */
export function parseVerbatim(text: string): unknown {
  return parseWithNumbers(text, (number, source) => (String(number) === source ? number : rawJSON(source)));
}

/** Like `JSON.stringify`, but writes a bigint as an integer. */
export function stringifyExactly(value: unknown): string | undefined {
  try {
    return JSON.stringify(value);
  } catch {
    // A replacer is several times slower, so it is used only after a failure. Any other failure repeats itself.
    return JSON.stringify(value, (_name, part: unknown) => (typeof part === 'bigint' ? rawJSON(String(part)) : part));
  }
}

function parseWithNumbers(text: string, convert: (number: number, source: string) => unknown): unknown {
  return JSON.parse(text, (_name, value: unknown, context?: { readonly source?: string }) =>
    typeof value === 'number' ? convert(value, context?.source ?? '') : value,
  );
}

function keepsDigits(integer: string): boolean {
  return String(Number(integer)) === integer;
}
