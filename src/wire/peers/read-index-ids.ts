// The ranges of ReadIndex request ids. An id's range tells the requesting node which of its parts gets the
// response. The leader reads it too, so the ranges are part of the peer protocol and never change. Each process
// starts at a random offset below 2^48 in each range, so that it ignores responses meant for an earlier one.

/** Client reads use the ids below this one. From here on, ids belong to a repaired member's catch-up. */
export const firstRepairRequestId = 2 ** 50;

/**
 * From here on, ids belong to the read barrier. A follower with watchers runs a barrier once per election
 * timeout, so the leader also takes such a request as a request for prompt commit notices.
 */
export const firstBarrierRequestId = 2 ** 51;
