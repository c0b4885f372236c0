// The JSON forms of results that both the command line and the HTTP API return. A missing value is `null`.

import type { Entry } from '../entry.js';
import type { ClusterStatus } from '../options.js';
import type { StepResult, TransactionOutcome } from '../transactions/types.js';

type Json = Record<string, unknown>;

export function outcomeToJson({ succeeded, results }: TransactionOutcome): Json {
  return { succeeded, results: results.map(resultToJson) };
}

function resultToJson(result: StepResult): Json {
  const { entry, previous, entries, transaction, ...rest } = result;
  return {
    ...rest,
    ...('entry' in result ? { entry: entryToJson(entry) } : {}),
    ...('previous' in result ? { previous: entryToJson(previous) } : {}),
    ...(entries === undefined ? {} : { entries: entries.map(entryToJson) }),
    ...(transaction === undefined ? {} : { transaction: outcomeToJson(transaction) }),
  };
}

function entryToJson(entry: Entry | undefined): Json | null {
  return entry === undefined ? null : entry.toJSON();
}

export function statusToJson(status: ClusterStatus): Json {
  const { clusterId = null, leader = null, term, principal, nodes } = status;
  const { voters = null, learners = null, unavailable = null, notJoined = null } = status;
  const { hasQuorum = null, failuresTolerated = null } = status;
  const quorum = { voters, learners, unavailable, notJoined, hasQuorum, failuresTolerated };
  return { clusterId, leader, term, principal, ...quorum, nodes };
}
