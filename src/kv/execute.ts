// Executes the commands of one log entry in order: checks the session for a duplicate, runs the operation's
// implementation (its rule, in operations/), and adds the outcome to the state hash (Raft dissertation §6.3).
//
// A command is never executed twice. A command that waits for a range fetch leaves no trace, and a command
// above the state's format level has no effect.

import { assertDefined } from '../base/assert.js';
import type {
  ClientCommand,
  ClientOperation,
  Command,
  CommandResult,
  SessionEpoch,
  LeaderCommand,
} from './commands.js';
import { findNewestFeature, type CommandLevels } from './format-level.js';
import { latestMetaIfLive } from './operations/keys/condition.js';
import { leaderCommandRules, operationRules } from './operations/index.js';
import type { Prefetch } from './operations/prefetch.js';
import type { OperationRule, OperationState } from './operations/rule.js';
import type { ApplyContext } from './apply-context.js';
import type { Tables } from './tables/index.js';
import { findReservePercent, withReserve } from './tables/session-reserve.js';
import { isValidHeader, type Session, type SessionCheckResult } from './tables/sessions.js';

// These numbers are part of the state hash and must never change.
const numberByResultCode: Readonly<Record<CommandResult['code'], number>> = {
  OK: 0,
  CONFLICT: 1,
  STALE: 2,
  SESSION_EXPIRED: 3,
  SESSION_LIMIT: 4,
  TOO_LARGE: 5,
  UNSUPPORTED: 6,
  INVALID_ARGUMENT: 7,
  LEASE_NOT_FOUND: 8,
  LEASE_LIMIT: 9,
  GUARD_FAILED: 10,
  DENIED: 11,
  UNAVAILABLE: 12,
  COMPACTED: 20,
  FUTURE_REVISION: 21,
};

export class Executor {
  private readonly state: OperationState;

  constructor(state: OperationState) {
    this.state = state;
  }

  /**
   * Executes a command. Returns `undefined` if the method must be called again: either `context.rangeToFetch` must
   * be fetched first and nothing has changed, or the command is partly applied and continues with the next
   * call.
   */
  execute(context: ApplyContext, command: Command): CommandResult | undefined {
    return command.kind === 'client'
      ? this.executeClientCommand(context, command)
      : this.executeLeaderCommand(context, command);
  }

  private executeLeaderCommand(context: ApplyContext, command: LeaderCommand): CommandResult | undefined {
    const { state } = this;
    const { kind } = command;
    if (this.isEnabledAtFormatLevel(context, kind)) {
      const result = leaderCommandRules[kind].apply(state, context, command);
      if (result !== undefined && context.prefetch !== undefined) endPrefetch(context, context.prefetch);
      return result;
    }
    context.effectsHash.addNumber(numberByResultCode.UNSUPPORTED);
    return state.txn.buildResult('UNSUPPORTED', 0);
  }

  private executeClientCommand(context: ApplyContext, command: ClientCommand): CommandResult | undefined {
    const { state } = this;
    const { sessions } = state.tables;
    const { session: header, operation } = command;
    const rule = operationRules[operation.kind];
    context.principal = this.isEnabledAtFormatLevel(context, 'principal') ? command.principal : undefined;
    context.isRoot = command.authorization?.isRoot === true;
    if (context.activeSession !== undefined) return this.applyOperation(context, command, rule, context.activeSession);
    // A command with a malformed session header is never executed and touches no session.
    const isValid = isValidHeader(header);
    const reservePercent = this.isEnabledAtFormatLevel(context, 'sessionReserve') ? findReservePercent(command) : 0;
    let verdict: SessionCheckResult = isValid
      ? sessions.checkCommand(header, context.clusterTimeMs, rule.endsSession, context.principal, reservePercent)
      : 'STALE';
    if (verdict === 'execute' && state.tables.access.state.isEnabled)
      verdict = checkAuthorization(state.tables, command, reservePercent);
    let isHeld = true;
    if (verdict === 'execute') {
      if (!this.isEnabledAtFormatLevel(context, findNewestFeature(command, state.formatSupport.commandLevels)))
        verdict = 'UNSUPPORTED';
      else isHeld = this.isGuardSatisfied(command);
      if (verdict === 'execute' && isHeld && !this.isPrefetched(context, operation, rule)) return undefined;
    }
    const epoch = header.sequence === 1 ? this.currentEpoch(context) : undefined;
    const session = isValid
      ? sessions.recordCommandArrival(header, context.clusterTimeMs, verdict, context.principal, epoch)
      : undefined;
    if (verdict === 'execute') {
      state.txn.begin(context);
      const known = assertDefined(session, 'the session of the executed command');
      if (isHeld) return this.applyOperation(context, command, rule, known);
      const rejection = state.txn.buildResult('GUARD_FAILED', 0);
      sessions.cacheResult(known, header.sequence, rejection);
      return this.hashResult(context, command, known, rejection);
    }
    // "If it receives a command whose serial number has already been executed, it responds immediately
    // without re-executing the request" (§6.3).
    const result = typeof verdict === 'string' ? state.txn.buildResult(verdict, 0) : verdict;
    return this.hashResult(context, command, session, result);
  }

  private applyOperation(
    context: ApplyContext,
    command: ClientCommand,
    rule: OperationRule<ClientOperation>,
    session: Session,
  ): CommandResult | undefined {
    const { state } = this;
    const result = rule.apply(state, context, command.operation, session);
    context.activeSession = result === undefined ? session : undefined;
    if (result === undefined) return undefined;
    if (context.prefetch !== undefined) endPrefetch(context, context.prefetch);
    if (rule.cachesResult) state.tables.sessions.cacheResult(session, command.session.sequence, result);
    return this.hashResult(context, command, session, result);
  }

  /** Adds the command's result to the state hash. */
  private hashResult(
    context: ApplyContext,
    { session: { sequence } }: ClientCommand,
    session: Session | undefined,
    result: CommandResult,
  ): CommandResult {
    const { code, revision, count, path } = result;
    context.effectsHash.addNumber(numberByResultCode[code]).addNumber(revision).addNumber(count);
    if (path !== undefined) context.effectsHash.addText(path);
    if (session !== undefined) this.state.tables.sessions.addSessionToStateHash(session, sequence, context.effectsHash);
    return result;
  }

  /** Uses the state's format level, never the level in an entry header, so that all replicas decide alike. */
  private isEnabledAtFormatLevel(context: ApplyContext, kind: keyof CommandLevels): boolean {
    return this.state.formatSupport.commandLevels[kind] <= context.formatLevel;
  }

  /**
   * The epoch (the log position of the opening command) of a session that the current command opens.
   * `undefined` if the format level has no session slots, the short numbers by which commands can name a
   * session.
   */
  private currentEpoch(context: ApplyContext): SessionEpoch | undefined {
    if (!this.isEnabledAtFormatLevel(context, 'sessionSlot')) return undefined;
    return { epochIndex: context.index, epochPosition: context.results.length };
  }

  /** Whether the lock that guards the command still has the same holder. */
  private isGuardSatisfied({ guard }: ClientCommand): boolean {
    if (guard === undefined) return true;
    return latestMetaIfLive(this.state.memtables.latestMeta(guard.key))?.createRevision === guard.createRevision;
  }

  /** Whether all ranges that the command needs have been fetched. If not, sets `context.rangeToFetch`. */
  private isPrefetched(
    context: ApplyContext,
    operation: ClientOperation,
    rule: OperationRule<ClientOperation>,
  ): boolean {
    if (rule.nextFetch === undefined) return true;
    const needed = rule.nextFetch(this.state, context, operation);
    context.rangeToFetch = needed === 'nextTick' ? undefined : needed;
    return needed === undefined;
  }
}

/**
 * The leader has authorized the command, and that authorization holds unless a right has been taken away
 * since. A command without an `authorization` was admitted before access control was enabled. In both cases
 * the rejection is not cached, so the leader can authorize the command again. `openingCount` more sessions count as open.
 */
export function checkAuthorization(
  { access, sessions }: Tables,
  { authorization, principal, session }: ClientCommand,
  reservePercent: number,
  openingCount = 0,
): SessionCheckResult {
  if (authorization?.accessRevision !== access.state.accessRevision) return 'UNAVAILABLE';
  if (!sessions.opensSession(session)) return 'execute';
  const sessionsMax = withReserve(access.userLimit(principal, 'sessions'), reservePercent);
  return sessions.countForOwner(principal) + openingCount < sessionsMax ? 'execute' : 'SESSION_LIMIT';
}

function endPrefetch(context: ApplyContext, load: Prefetch): void {
  load.close();
  context.prefetch = undefined;
}
