// One entry's commands, one after the other: who sent it and whether it ran before (sessions), what it does
// (its rule in the registry of operations), and what of both goes into the state hash. Must never execute a
// command twice, must leave no trace of a command that waits for a range, and must give a command above the
// state's format level no effect. Source: dissertation §6.3.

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

// Part of the state hash, so they never change.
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
   * One command in full; or `undefined`: without any effect when `run.needed` must be provided first, else
   * with a part of its effects, which go on with the next call.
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
    // Unsound stamps are nobody's: never executed, no session touched.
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
      const known = defined(session, 'the session of a command that is executed');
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

  /** What became of the command goes into the state hash. */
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

  /** By the state's level, never by what a header says: all replicas must come to the same verdict. */
  private isKnownTo(run: Run, kind: keyof CommandLevels): boolean {
    return this.scope.software.commandLevels[kind] <= run.formatLevel;
  }

  /** Of a session that the command at the position opens; `undefined`: sessions get no slots yet. */
  private epochOf(run: Run): Epoch | undefined {
    if (!this.isKnownTo(run, 'sessionSlot')) return undefined;
    return { epochIndex: run.index, epochPosition: run.results.length };
  }

  /** Whether the lock that guards the command is held as it was when the command was made. */
  private isGuardHeld({ guard }: ClientCommand): boolean {
    if (guard === undefined) return true;
    return existingOf(this.scope.layers.head(guard.key))?.createRevision === guard.createRevision;
  }

  /** Whether all that the command needs of the store's ranges is there. Sets `run.needed` otherwise. */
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
