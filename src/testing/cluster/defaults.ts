// The date and the history of a test cluster and of `explore`, where a test gives none. kvorum's own tests replace
// them, so that they give the same result on every day.

export const testDefaults: {
  /** `undefined` stands for the real date. */
  clusterStartMs: number | undefined;
  exploreStartMs: number | undefined;
  history: 'short' | 'production';
} = { clusterStartMs: undefined, exploreStartMs: undefined, history: 'production' };
