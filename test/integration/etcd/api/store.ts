// One side of the comparison. Both kvorum and etcd are called over gRPC, through the npm package `etcd3`.

import { Etcd3 } from 'etcd3';
import { onCleanup } from '../../../e2e/processes.js';
import { until } from '../../../waiting.js';
import type { Call, Message } from './requests.js';

export interface Event {
  readonly kv: { readonly mod_revision: string };
}

export interface WatchResponse {
  readonly header: { readonly revision: string };
  readonly watch_id: string;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly compact_revision: string;
  readonly events: readonly Event[];
}

/** A bidirectional call. The package's own types do not cover every field of the requests. */
interface Duplex {
  write(request: Message): void;
  on(event: 'data', listener: (response: never) => void): void;
  on(event: 'error', listener: (error: Error) => void): void;
  cancel(): void;
}

/** Copies a message, and passes every object in it through `change`, innermost first. */
export function mapMessage(message: object, change: (part: Message) => Message): Message {
  const map = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(map);
    const isMessage = typeof value === 'object' && value !== null && !Buffer.isBuffer(value);
    return isMessage ? mapMessage(value, change) : value;
  };
  return change(Object.fromEntries(Object.entries(message).map(([name, value]) => [name, map(value)])));
}

export class Store {
  private readonly client: Etcd3;

  constructor(address: string) {
    this.client = new Etcd3({ hosts: address, grpcOptions: { 'grpc.enable_http_proxy': 0 } });
    onCleanup(() => this.client.close());
  }

  /** The response, or `{ failure }` with the gRPC status code and message. */
  call({ method, request }: Call): Promise<Message> {
    const { kv, leaseClient } = this.client;
    const service = (method.startsWith('lease') ? leaseClient : kv) as unknown as Record<
      Call['method'],
      (request?: Message) => Promise<Message>
    >;
    const response =
      method === 'leaseKeepAlive'
        ? this.keepAlive(request)
        : service[method](method === 'leaseLeases' ? undefined : request);
    return response.catch((error: unknown) => ({ failure: (error as Error).message }));
  }

  async watchStream(): Promise<WatchStream> {
    return new WatchStream((await this.client.watchClient.watch()) as unknown as Duplex);
  }

  private async keepAlive(request: Message): Promise<Message> {
    const stream = (await this.client.leaseClient.leaseKeepAlive()) as unknown as Duplex;
    return new Promise<Message>((resolve, reject) => {
      stream.on('data', resolve);
      stream.on('error', reject);
      stream.write(request);
    }).finally(() => stream.cancel());
  }
}

/** Records the responses of one Watch call. */
export class WatchStream {
  private readonly stream: Duplex;
  private readonly responses: WatchResponse[] = [];
  private error: Error | undefined;

  constructor(stream: Duplex) {
    this.stream = stream;
    stream.on('data', (response: WatchResponse) => this.responses.push(response));
    stream.on('error', (error) => (this.error = error));
  }

  /** Resolves with the `created` response. */
  create(request: Message): Promise<WatchResponse> {
    const from = this.responses.length;
    this.stream.write({ create_request: request });
    return this.until(() => this.responses.slice(from).find(({ created }) => created), 'a created watch');
  }

  /** Waits for an event at `revision` or later, cancels the watch, and returns all its responses. */
  async finish(id: string, revision: number): Promise<WatchResponse[]> {
    const own = (): WatchResponse[] => this.responses.filter(({ watch_id }) => watch_id === id);
    const isCanceled = (): boolean => own().some(({ canceled }) => canceled);
    const hasArrived = (): boolean => Number(own().at(-1)?.events.at(-1)?.kv.mod_revision) >= revision;
    await this.until(() => isCanceled() || hasArrived(), `revision ${revision} in watch ${id}`);
    if (!isCanceled()) this.stream.write({ cancel_request: { watch_id: id } });
    await this.until(isCanceled, `the end of watch ${id}`);
    return own();
  }

  close(): void {
    this.stream.cancel();
  }

  private until<T>(condition: () => T, what: string): Promise<Exclude<T, false | undefined>> {
    return until(condition, what, () => this.error ?? this.responses.slice(-3));
  }
}
