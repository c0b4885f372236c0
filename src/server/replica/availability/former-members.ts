// Keeps the tables of this directory bounded while members are replaced.

import type { NodeId } from '../../../base/env.js';

export function forgetFormerMembers(table: Map<NodeId, unknown>, memberIds: readonly NodeId[]): void {
  for (const member of table.keys()) if (!memberIds.includes(member)) table.delete(member);
}
