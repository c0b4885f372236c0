// The short form of `npm run bench:run -- explore`, on services that were written without knowledge of the search.

import { expect, test } from 'vitest';
import { cases, narrowOptions, searchCase } from '../../../bench/explore/cases.js';
import { isFullRun } from '../../iterations.js';

/** The cases of CI, with their limits. The last three bugs each need a directed pair, which comes before the limit. */
const runsByCase: Readonly<Record<string, number>> = {
  wiki: 12,
  'own-write-conflict': 10,
  'fresh-idempotency-key': 15,
  'inconclusive-commit-check': 15,
  'resync-keeps-deleted': 15,
  'checkpoint-during-resync': 25,
  'campaign-once': 50,
  'no-fencing-token': 62,
};

test.each(cases.filter(({ name }) => isFullRun || name in runsByCase))(
  'the search is right about $name',
  async (searched) => {
    const options = isFullRun ? {} : { ...narrowOptions(searched), runs: runsByCase[searched.name] };
    const { isRight, text } = await searchCase(searched, options);
    expect(isRight, text).toBe(true);
  },
);
