// How full a replicated table is, for warnings and metrics. No replicated result depends on it.

/** How much of one limit is in use. */
export interface TableUsage {
  readonly used: number;
  readonly limit: number;
  readonly unit: 'leases' | 'sessions' | 'logins' | 'tokens' | 'bytes';
  /** Absent for a limit of the cluster. */
  readonly user?: string;
}

/** The limit of which the largest share is in use. `usages` must not be empty. */
export function highestUsage(usages: readonly TableUsage[]): TableUsage {
  return usages.reduce((highest, next) => (next.used / next.limit > highest.used / highest.limit ? next : highest));
}
