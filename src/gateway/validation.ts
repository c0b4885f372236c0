// Checks the requests of a protocol adapter (the HTTP or etcd API) against the limits of the wire protocol.
// The node and the client engine assume that these limits hold, so an adapter's mistake must fail here, as
// one call, instead of stopping the node.

import { KvorumError } from '../base/errors.js';
import { defaultCallTimeoutMs, findTransactionLimitError } from '../client/internal.js';
import { createClientCommand, type SessionHeader } from '../kv/commands.js';
import { clientFrames, type ClientFrame } from '../wire/clients/requests.js';
import { decodeClientCommand, encodeCommand } from '../wire/commands/command-codec.js';
import type { FrameDefinition } from '../wire/frame.js';
import { timeoutMsMax } from '../wire/limits.js';
import type { BackendCallOptions, Command } from './backend.js';

const placeholderSession: SessionHeader = {
  sessionId: '\0'.repeat(16),
  createdClusterTimeMs: 0,
  sequence: 1,
  acknowledgedThrough: 0,
};

export function validateTimeoutMs({ timeoutMs = defaultCallTimeoutMs }: BackendCallOptions): number {
  if (timeoutMs > 0 && timeoutMs <= timeoutMsMax) return Math.ceil(timeoutMs);
  throw new KvorumError('INVALID_ARGUMENT', `timeoutMs must be 1 .. ${timeoutMsMax}, not ${timeoutMs}`);
}

/** Returns the frame that `build` makes. Throws `INVALID_ARGUMENT` or `TOO_LARGE` if a node would reject it. */
export function buildValidatedFrame<T extends ClientFrame>(build: () => T): T {
  return runValidation(() => {
    const frame = build();
    const declared = clientFrames[frame.kind] as unknown as FrameDefinition<ClientFrame>;
    // On the wire, an absent field arrives as nil.
    declared.decode(declared.encode(frame).map((field) => field ?? null));
    return frame;
  });
}

/** Throws `INVALID_ARGUMENT` or `TOO_LARGE` for a command that cannot be encoded. */
export function checkCommand(command: Command): void {
  if (command.kind === 'changeMember') {
    buildValidatedFrame(() => ({ ...command, requestId: 0, timeoutMs: 1 }));
    return;
  }
  const { operation, guard } = command;
  if (operation.kind === 'closeSession' || (operation.kind === 'transaction') !== (command.kind === 'transaction'))
    throw new KvorumError('INVALID_ARGUMENT', `a ${command.kind} command cannot hold a ${operation.kind}`);
  const tooLarge = operation.kind === 'transaction' ? findTransactionLimitError(operation, guard) : undefined;
  if (tooLarge !== undefined) throw tooLarge;
  runValidation(() =>
    decodeClientCommand(encodeCommand(createClientCommand(placeholderSession, operation, guard, undefined))),
  );
}

export function runValidation<T>(run: () => T): T {
  try {
    return run();
  } catch (cause) {
    if (KvorumError.is(cause, 'TOO_LARGE') || KvorumError.is(cause, 'INVALID_ARGUMENT')) throw cause;
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new KvorumError('INVALID_ARGUMENT', `the request is invalid: ${reason}`, { cause });
  }
}
