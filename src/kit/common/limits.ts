// The limits and defaults that all parts of `kvorum/kit` (event logs, tasks, services, migrations) share.

export const kitLimits = {
  /** The size of a prefix, name, id or ordering key. */
  nameBytesMax: 1_024,
  /** The encoded size of an event, an input or a result. */
  valueBytesMax: 512 * 1_024,
  /** A stored error message is cut to this length. */
  errorCharactersMax: 2_000,
  /**
   * The shortest retention of a record. The record must outlive the retries of the commit that wrote it, or a
   * retry would be applied again.
   */
  keepMsMin: 600_000,
  keepMsDefault: 86_400_000,
  /** The longest delay of a timer. */
  delayMsMax: 2 ** 31 - 1,
} as const;
