// A simulated session hijacker. It is authenticated as another user, intercepts a client's write, and misuses
// that session: it replays the write, sends its own writes, and acknowledges responses that the owner still
// awaits. If the write names the session by slot (a short number that replaces the id), the hijacker tries
// both the slot and the session id.

import type { LinkId } from '../../../base/env.js';
import type { ClientNetwork, ClientNetworkHandler } from '../../../client/engine/env.js';
import { usesSlot, type ClientCommand, type IdSessionHeader } from '../../../kv/commands.js';
import { decodeServerFrames } from '../../../wire/clients/response-codec.js';
import type { ServerFrame } from '../../../wire/clients/responses.js';
import { decodeClientFrames, encodeClientFrames } from '../../../wire/clients/request-codec.js';
import { decodeClientCommand, encodeCommand } from '../../../wire/commands/command-codec.js';
import { localVersions } from '../../../wire/versions.js';
import { createClientProcess } from '../client.js';
import { virtualClusterName, type VirtualNetwork } from '../network/network.js';
import type { VirtualProcess } from '../machine/process.js';

/** The hijacker's host and user name, which no machine or client uses. */
const hijackerName = 'thief';
/** The hijacker's process ordinal. No other process has it: machines count from 1, and clients from 100. */
const hijackerProcessOrdinal = 98;
/** How long it waits for responses. */
const lingerMs = 2_000;

interface HijackAttempt {
  readonly client: string;
  readonly message: Uint8Array;
}

export class SessionHijacker {
  private readonly process: VirtualProcess;
  private readonly network: ClientNetwork;
  private readonly onResponse: (client: string, response: ServerFrame) => void;
  /** The clients whose next write it will intercept, each with the address to send the misuse to. */
  private readonly targetAddressByClient = new Map<string, () => string>();
  /** For each client, the session header of its last write that used the session id. */
  private readonly sessionHeaderByClient = new Map<string, IdSessionHeader>();
  private readonly attemptByLink = new Map<LinkId, HijackAttempt>();

  /** `onResponse` receives each response, with the name of the client whose session was used. */
  constructor(world: VirtualNetwork, seed: number, onResponse: (client: string, response: ServerFrame) => void) {
    const handler: ClientNetworkHandler = {
      onOpen: (link) => this.onConnected(link),
      onMessage: (link, message) => this.receive(link, message),
      onClosed: (link) => void this.attemptByLink.delete(link),
    };
    const { scheduler } = world;
    const { process, env } = createClientProcess(
      scheduler,
      world,
      seed,
      hijackerName,
      hijackerProcessOrdinal,
      () => handler,
    );
    this.process = process;
    this.network = env.network;
    this.onResponse = onResponse;
    world.identityByHost.set(hijackerName, { cluster: virtualClusterName, kind: 'user', name: hijackerName });
    world.clientTap = (client, message) => this.intercept(client, message);
  }

  /** Misuses the session of the client's next write, at the address that `addressOf` returns then. */
  hijack(client: string, addressOf: () => string): void {
    this.targetAddressByClient.set(client, addressOf);
  }

  private intercept(client: string, message: Uint8Array): void {
    for (const frame of decodeClientFrames(message)) {
      if (frame.kind !== 'write') continue;
      const command = decodeClientCommand(frame.command);
      const { session } = command;
      if (!usesSlot(session)) this.sessionHeaderByClient.set(client, session);
      const addressOf = this.targetAddressByClient.get(client);
      // Skip the first write: it opens the session, which belongs to the first user to send it.
      if (addressOf === undefined || session.sequence === 1) continue;
      this.targetAddressByClient.delete(client);
      const message = forgeMessage(command, usesSlot(session) ? this.sessionHeaderByClient.get(client) : undefined);
      this.attemptByLink.set(this.network.open(addressOf()), { client, message });
    }
  }

  private onConnected(link: LinkId): void {
    const visit = this.attemptByLink.get(link);
    if (visit !== undefined) this.network.send(link, visit.message);
    this.process.timers.set(lingerMs, () => {
      if (this.attemptByLink.delete(link)) this.network.close(link, '');
    });
  }

  private receive(link: LinkId, message: Uint8Array): void {
    const visit = this.attemptByLink.get(link);
    if (visit === undefined) return;
    for (const frame of decodeServerFrames(message)) if ('requestId' in frame) this.onResponse(visit.client, frame);
  }
}

/** Encodes the hijacker's whole message. `byId` is a second session header for the same client. */
function forgeMessage(intercepted: ClientCommand, byId: IdSessionHeader | undefined): Uint8Array {
  const commands = forgeCommands(intercepted);
  if (byId !== undefined) {
    const { sequence, acknowledgedThrough } = intercepted.session;
    commands.push(...forgeCommands({ ...intercepted, session: { ...byId, sequence, acknowledgedThrough } }));
  }
  const writes = commands.map((command, i) => {
    return { kind: 'write', requestId: i + 1, timeoutMs: lingerMs, command: encodeCommand(command) } as const;
  });
  return encodeClientFrames([{ kind: 'hello', ...localVersions, clusterId: undefined }, ...writes]);
}

function forgeCommands(intercepted: ClientCommand): ClientCommand[] {
  const { session } = intercepted;
  const value = Buffer.from(hijackerName);
  const own: ClientCommand = { ...intercepted, operation: { kind: 'put', key: hijackerName, value } };
  const far = session.sequence + 100;
  return [
    intercepted,
    { ...own, session: { ...session, sequence: session.sequence + 1 } },
    { ...own, session: { ...session, sequence: far, acknowledgedThrough: far - 1 } },
  ];
}
