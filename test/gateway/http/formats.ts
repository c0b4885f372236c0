// The JSON, the server-sent events and the percent-encoding of the HTTP API, as tests read and write them.

import type { ApiContent } from '../../../src/base/http.js';

export function contentToBytes(content: ApiContent = ''): Buffer {
  return typeof content === 'string' ? Buffer.from(content) : Buffer.concat([content].flat());
}

export function contentToText(content: ApiContent = ''): string {
  return contentToBytes(content).toString();
}

export interface EntryJson {
  readonly key?: string;
  readonly keyBase64?: string;
  readonly value?: string | null;
}

/** The fields of all JSON responses that tests read one by one. */
export interface Json extends Readonly<Record<string, unknown>> {
  readonly revision: number;
  readonly position: number;
  readonly id: number;
  readonly key: string;
  readonly token: number;
  readonly next: string | null;
  readonly detail: string;
  readonly entries: readonly EntryJson[];
  readonly events: readonly EntryJson[];
}

export interface ServerEvent {
  readonly event: string;
  readonly id: string | undefined;
  readonly data: Json;
}

export function parseEvents(text: string): ServerEvent[] {
  return text
    .split('\n\n')
    .slice(0, -1)
    .map((block) => {
      const field = (name: string): string | undefined =>
        block
          .split('\n')
          .find((line) => line.startsWith(`${name}: `))
          ?.slice(name.length + 2);
      return { event: field('event') ?? '', id: field('id'), data: JSON.parse(field('data') ?? '') as Json };
    });
}

export function percentEncode(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex').replace(/../g, '%$&');
}
