// The highest Raft term that a node accepts. Terms grow by one per election, so only a bit flip or a
// malicious peer gets near the end of the integer range. Rejecting higher terms leaves enough numbers for all
// future elections.

export const termMax: number = Number.MAX_SAFE_INTEGER - 2 ** 32;
