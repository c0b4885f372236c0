// What the kit's rate limiter and `explore`, which must not import it, both know about a window.

/**
 * The keys outlive their window by this much. A request that is delayed, as by a failover, carries an old time, and would
 * begin the same window again if the keys were gone.
 */
export const rateWindowLingerMs = 60_000;
