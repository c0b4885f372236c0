// Describes what a restore did with the keys that had a TTL or a lease.

import type { LeasedKeyCounts } from '../../kv/backup/types.js';

/** It is also the text of a log event, which must be an arrow function for the reference page. */
export const describeLeasedKeys = ({ keptKeys, expiredKeys, leasedKeys }: LeasedKeyCounts): string =>
  `the restore kept ${keptKeys} ${keptKeys === 1 ? 'key' : 'keys'} with a TTL; it dropped ${expiredKeys} whose TTL had run out, and ${leasedKeys} on leases that the backup does not hold (locks, registrations, ended leases, and expiring keys whose deadline an earlier release did not save)`;
