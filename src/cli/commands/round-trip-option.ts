// The option `--round-trip` of `kvorum dev` and `kvorum chaos`.

import { InvalidArgumentError, type Option } from 'commander';
import { addedRoundTripMsMax } from '../../server/config/round-trips.js';
import { durationOption, parseMilliseconds } from '../terminal/options.js';

export function roundTripOption(): Option {
  const description = `add a round trip of up to ${addedRoundTripMsMax}ms between the nodes, but not to their clients`;
  return durationOption('--round-trip <time>', description).argParser(parseRoundTrip);
}

function parseRoundTrip(text: string): number {
  const roundTripMs = parseMilliseconds(text);
  if (roundTripMs <= addedRoundTripMsMax) return roundTripMs;
  throw new InvalidArgumentError(
    `It must be a duration from 0ms to ${addedRoundTripMsMax}ms, for example 80ms. The nodes' default timeouts do not fit a longer one.`,
  );
}
