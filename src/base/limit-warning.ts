// The format of a status warning that watches or connections are near a limit. A status has one text for all of a
// node's warnings, so `kvorum doctor` finds these by their format.

export interface LimitFigures {
  readonly used: number;
  readonly limit: number;
  /** What the limit applies to, such as `this node`. It names no user, because any user may read the status. */
  readonly scope: string;
  readonly setting: string;
}

const pattern = /(?:^|; )((?:watches|connections) use \d+ of the \d+ that .+? shows who has them)/g;

export function formatLimitWarning(
  kind: 'watches' | 'connections',
  { used, limit, scope, setting }: LimitFigures,
): string {
  return `${kind} use ${used} of the ${limit} that ${scope} may have (${setting}); at the limit, new ones are refused; kvorum top --sort ${kind} shows who has them`;
}

export function splitLimitWarnings(warnings: string): { readonly nearLimits: string[]; readonly others: string } {
  return {
    nearLimits: [...warnings.matchAll(pattern)].map(([, warning = '']) => warning),
    others: warnings.replaceAll(pattern, '').replace(/^; /, ''),
  };
}
