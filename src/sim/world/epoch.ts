// The wall-clock time at which a simulation starts. A plan gives each machine's clock an offset from it.

/** Unix milliseconds, in 2023 so that timestamps look realistic. */
export const wallStartMs = 1_700_000_000_000;
