// The single entry point for requests and new streams, from any protocol or from within the process. Each
// arrives here with its caller and is routed, through access control, to the services of the current replica.

import { copyBytes } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { backupTopic } from '../../wire/clients/backups.js';
import type { ClientFrame, OpenStream } from '../../wire/clients/requests.js';
import { watchTopic } from '../../wire/clients/watches.js';
import { errorResponse, type Caller, type Principal } from './caller.js';
import {
  Streams,
  type StreamCaller,
  type StreamSink,
  type StreamsOptions,
  type StreamSource,
  type StreamTopic,
} from './streams.js';

/** The frames that a connection handles itself. */
const connectionKinds = ['hello', 'cancel', 'ping', 'relay', 'openStream', 'streamCredit', 'closeStream'] as const;
const connectionKindSet: ReadonlySet<string> = new Set(connectionKinds);

/** A frame that gets exactly one response from a replica. */
export type RequestFrame = Exclude<ClientFrame, { kind: (typeof connectionKinds)[number] }>;

export function isRequestFrame(frame: ClientFrame): frame is RequestFrame {
  return !connectionKindSet.has(frame.kind);
}

/** Whether the request changes state. It then needs the leader, and may take effect even without a response. */
export function isMutation(kind: ClientFrame['kind']): boolean {
  return kind === 'write' || kind === 'raiseFormat' || kind === 'changeMember' || kind === 'join';
}

/** Flow control for streams that are open. A stream is opened only by `RequestDispatcher.openStream`. */
export type OpenStreams = Omit<Streams, 'open'>;

/** A stream that waits to be authorized. */
export interface PendingStreamOpen extends Pick<OpenStream, 'kind' | 'topic' | 'argument'> {
  readonly caller: Caller;
  readonly sink: StreamSink;
  /** Opens the topic's source. Throws as `StreamTopic.open` does. */
  open(): StreamSource;
}

export interface DispatchTargets {
  /** Access control, which passes the allowed requests and streams on to the services. */
  readonly access: {
    request(caller: Caller, frame: RequestFrame): void;
    openStream(opening: PendingStreamOpen): StreamSource;
  };
  readonly watches: StreamTopic;
  readonly backups: StreamTopic;
}

/** The inherited `topics` are the stream topics that belong to the node rather than to its replica. */
export interface RequestDispatcherOptions extends StreamsOptions {
  /** The services of the current replica; `undefined` until the node has one. */
  services(): DispatchTargets | undefined;
  /** Charges a new stream to its user's rate of requests. Returns an error if the user is at that limit. */
  readonly chargeStream?: (principal: Principal) => KvorumError | undefined;
}

export const notRunningMessage = 'this node is not a running member now; try another node';

export class RequestDispatcher {
  private readonly options: RequestDispatcherOptions;
  private readonly allStreams: Streams;

  constructor(options: RequestDispatcherOptions) {
    this.options = options;
    const ofNode = Object.entries(options.topics).map(
      ([name, topic]) => [name, this.withAccessChecks(name, () => topic)] as const,
    );
    const topics = {
      ...Object.fromEntries(ofNode),
      [watchTopic]: this.withAccessChecks(watchTopic, (services) => services.watches),
      [backupTopic]: this.withAccessChecks(backupTopic, (services) => services.backups),
    };
    this.allStreams = new Streams({ ...options, topics });
  }

  get streams(): OpenStreams {
    return this.allStreams;
  }

  /** Without a replica, the response is `UNAVAILABLE`. */
  handleRequest(caller: Caller, frame: RequestFrame): void {
    const services = this.options.services();
    if (services === undefined) caller.respond(errorResponse(frame.requestId, 'UNAVAILABLE', notRunningMessage));
    else services.access.request(caller, frame);
  }

  /** Without a replica, the stream ends with `UNAVAILABLE`. Throws as `Streams.open` does. */
  openStream(caller: StreamCaller, frame: OpenStream): void {
    this.allStreams.open(caller, frame);
  }

  private withAccessChecks(topic: string, requireTopic: (services: DispatchTargets) => StreamTopic): StreamTopic {
    return {
      open: (received, sink, caller) => {
        const services = this.options.services();
        if (services === undefined) throw new KvorumError('UNAVAILABLE', notRunningMessage);
        const excess = this.options.chargeStream?.(caller.principal);
        if (excess !== undefined) throw excess;
        // The stream keeps its argument for later access checks, and a view would keep the whole message alive.
        const argument = copyBytes(received);
        const open = (): StreamSource => requireTopic(services).open(argument, sink, caller);
        return services.access.openStream({ kind: 'openStream', topic, argument, caller, sink, open });
      },
    };
  }
}
