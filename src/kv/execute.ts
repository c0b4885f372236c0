// Executes the commands of one entry in order: checks the session for a duplicate, runs the operation's rule,
// and adds the outcome to the state hash (Raft dissertation §6.3).
//
// A command is never executed twice. A command that waits for a range fetch leaves no trace, and a command
// above the state's format level has no effect.

import { defined } from '../base/assert.js';
import type {
  ClientCommand,
  ClientOperation,
  Command,
  CommandResult,
  Epoch,
  LeaderCommand,
} from './commands.js';
import { newestPartOf, type CommandLevels } from './format-level.js';
import { existingOf } from './operations/keys/condition.js';
import { leaderCommandRules, operationRules } from './operations/index.js';
import type { Load } from './operations/load.js';
import type { OperationRule, Scope } from './operations/rule.js';
import type { Run } from './run.js';
import { isSound, type Session, type Verdict } from './tables/sessions.js';

// These numbers are part of the state hash and must never change.
const codeNumbers: Readonly<Record<CommandResult['code'], number>> = {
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
};

export class Executor {
  private readonly scope: Scope;

  constructor(scope: Scope) {
    this.scope = scope;
  }

  /**
   * Executes a command. Returns `undefined` if it must be called again: either `run.needed` must be fetched
   * first and nothing has changed, or the command is partly applied and continues with the next call.
   */
  execute(run: Run, command: Command): CommandResult | undefined {
    return command.kind === 'client' ? this.executeClient(run, command) : this.executeLeader(run, command);
  }

  private executeLeader(run: Run, command: LeaderCommand): CommandResult | undefined {
    const { scope } = this;
    const { kind } = command;
    if (this.isKnownTo(run, kind)) {
      const result = leaderCommandRules[kind].apply(scope, run, command);
      if (result !== undefined && run.load !== undefined) endLoad(run, run.load);
      return result;
    }
    run.effects.number(codeNumbers.UNSUPPORTED);
    return scope.change.result('UNSUPPORTED', 0);
  }

  private executeClient(run: Run, command: ClientCommand): CommandResult | undefined {
    const { scope } = this;
    const { sessions } = scope.tables;
    const { session: stamp, operation } = command;
    const rule = operationRules[operation.kind];
    run.principal = this.isKnownTo(run, 'principal') ? command.principal : undefined;
    if (run.writingFor !== undefined) return this.write(run, command, rule, run.writingFor);
    // A command with a malformed session header is never executed and touches no session.
    const sound = isSound(stamp);
    let verdict: Verdict = sound
      ? sessions.judge(stamp, run.clusterTimeMs, rule.endsSession, run.principal)
      : 'STALE';
    let isHeld = true;
    if (verdict === 'execute') {
      if (!this.isKnownTo(run, newestPartOf(command, scope.software.commandLevels))) verdict = 'UNSUPPORTED';
      else isHeld = this.isGuardHeld(command);
      if (verdict === 'execute' && isHeld && !this.isLoaded(run, operation, rule)) return undefined;
    }
    const epoch = stamp.sequence === 1 ? this.epochOf(run) : undefined;
    const session = sound
      ? sessions.enter(stamp, run.clusterTimeMs, verdict, run.principal, epoch)
      : undefined;
    if (verdict === 'execute') {
      scope.change.begin(run);
      const known = defined(session, 'the session of an executed command');
      if (isHeld) return this.write(run, command, rule, known);
      const refusal = scope.change.result('GUARD_FAILED', 0);
      sessions.keep(known, stamp.sequence, refusal);
      return this.note(run, command, known, refusal);
    }
    // "If it receives a command whose serial number has already been executed, it responds immediately
    // without re-executing the request" (§6.3).
    const result = typeof verdict === 'string' ? scope.change.result(verdict, 0) : verdict;
    return this.note(run, command, session, result);
  }

  private write(
    run: Run,
    command: ClientCommand,
    rule: OperationRule<ClientOperation>,
    session: Session,
  ): CommandResult | undefined {
    const { scope } = this;
    const result = rule.apply(scope, run, command.operation, session);
    run.writingFor = result === undefined ? session : undefined;
    if (result === undefined) return undefined;
    if (run.load !== undefined) endLoad(run, run.load);
    if (rule.keepsOutcome) scope.tables.sessions.keep(session, command.session.sequence, result);
    return this.note(run, command, session, result);
  }

  /** Adds the command's result to the state hash. */
  private note(
    run: Run,
    { session: { sequence } }: ClientCommand,
    session: Session | undefined,
    result: CommandResult,
  ): CommandResult {
    const { code, revision, count, path } = result;
    run.effects.number(codeNumbers[code]).number(revision).number(count);
    if (path !== undefined) run.effects.text(path);
    if (session !== undefined) this.scope.tables.sessions.note(session, sequence, run.effects);
    return result;
  }

  /** Uses the state's format level, never the level in an entry header, so that all replicas decide alike. */
  private isKnownTo(run: Run, kind: keyof CommandLevels): boolean {
    return this.scope.software.commandLevels[kind] <= run.formatLevel;
  }

  /**
   * The epoch of a session opened by the current command, or `undefined` if the format level has no slots.
   */
  private epochOf(run: Run): Epoch | undefined {
    if (!this.isKnownTo(run, 'sessionSlot')) return undefined;
    return { epochIndex: run.index, epochPosition: run.results.length };
  }

  /** Whether the lock that guards the command still has the same holder. */
  private isGuardHeld({ guard }: ClientCommand): boolean {
    if (guard === undefined) return true;
    return existingOf(this.scope.layers.head(guard.key))?.createRevision === guard.createRevision;
  }

  /** Whether all ranges that the command needs have been fetched. If not, sets `run.needed`. */
  private isLoaded(run: Run, operation: ClientOperation, rule: OperationRule<ClientOperation>): boolean {
    if (rule.needs === undefined) return true;
    const needed = rule.needs(this.scope, run, operation);
    run.needed = needed === 'turn' ? undefined : needed;
    return needed === undefined;
  }
}

function endLoad(run: Run, load: Load): void {
  load.close();
  run.load = undefined;
}
