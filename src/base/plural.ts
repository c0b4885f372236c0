// Formats a count with its noun.

/** Returns `1 key` or `3 keys`. `formatNumber` may group the digits. */
export function countOf(
  count: number,
  one: string,
  many = `${one}s`,
  formatNumber: (count: number) => string = String,
): string {
  return `${formatNumber(count)} ${count === 1 ? one : many}`;
}
