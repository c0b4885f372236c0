// Iteration counts of randomized tests. The quick tier runs a fraction of them, and the slow tier runs every
// test file that imports this module again with the full counts.

/** True under `npm test` and `npm run test:watch`. */
export const isQuickTier = process.env['KVORUM_TEST_TIER'] === 'quick';

/** `full`, or in the quick tier `quick`, which defaults to a tenth. */
export function iterations(full: number, quick = Math.ceil(full / 10)): number {
  return isQuickTier ? quick : full;
}
