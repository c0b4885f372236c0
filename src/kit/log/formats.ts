// Validates, encodes and decodes events with the schema of their type.

import { KvorumError } from '../../base/errors.js';
import { describeArgument, invalidArgumentError, isArray } from '../../client/internal.js';
import { checkFunction, checkName } from '../common/arguments.js';
import { createValueSerializer, type ValueSerializer } from '../common/values.js';
import type { EventRecord } from './layout.js';
import type { EventSchemas, LogEvent, LogOptions } from './types.js';

export interface EncodedEvent {
  readonly type: string;
  readonly body: Uint8Array;
}

export type Handler<Context> = (event: LogEvent, context: Context) => unknown;

export class EventFormats {
  readonly #prefix: string;
  readonly #formatsByType = new Map<string, ValueSerializer>();

  constructor(prefix: string, schemas: EventSchemas, codec: LogOptions['codec']) {
    this.#prefix = prefix;
    if (!isObject(schemas) || '~standard' in schemas) {
      throw invalidArgumentError(`log takes an object with a schema for each event type, such as { Placed: schema }`);
    }
    for (const [type, spec] of Object.entries(schemas)) {
      this.#formatsByType.set(
        checkName(type, 'an event type'),
        createValueSerializer(spec, `the event type ${type}`, { codec }),
      );
    }
  }

  encode(operation: string, event: unknown): EncodedEvent {
    if (!isObject(event)) throw invalidArgumentError(`an event must be { type, data }, not ${describeArgument(event)}`);
    const { type, data } = event as { readonly type: string; readonly data: unknown };
    const format = this.#formatsByType.get(type);
    if (format === undefined) throw invalidArgumentError(`${operation}: ${this.#describeUnknownType(type)}`);
    return { type, body: format.encode(operation, this.#prefix + type, data) };
  }

  /** Throws INVALID_VALUE. */
  decode({ header: { id, type }, body }: EventRecord): unknown {
    const format = this.#formatsByType.get(type);
    if (format !== undefined) return format.decode(`${this.#prefix}${type}/${id}`, body);
    throw new KvorumError('INVALID_VALUE', `event ${id}: ${this.#describeUnknownType(type)}`, {
      details: { id, type },
    });
  }

  decodeEvent(record: EventRecord, position: string): LogEvent {
    const { id, type, stream, version, timeMs } = record.header;
    return { id, type, data: this.decode(record), stream, version, timeMs, position };
  }

  /** Whether the event has a later schema version than this software knows. */
  hasNewerSchemaVersion({ header, body }: EventRecord): boolean {
    return this.#formatsByType.get(header.type)?.hasNewerVersion(body) === true;
  }

  /** Validates handlers. A type that is given as `undefined` needs no schema. */
  checkHandlers<Context>(given: unknown): Map<string, Handler<Context> | undefined> {
    if (!isObject(given)) {
      throw invalidArgumentError(
        `the handlers must be an object with a function for each type, not ${describeArgument(given)}`,
      );
    }
    const handlers = new Map<string, Handler<Context> | undefined>();
    for (const [type, handler] of Object.entries(given) as [string, Handler<Context> | undefined][]) {
      if (handler !== undefined && !this.#formatsByType.has(type))
        throw invalidArgumentError(`handlers: ${this.#describeUnknownType(type)}`);
      handlers.set(
        type,
        handler === undefined ? undefined : checkFunction(handler, `the handler of ${type}`).bind(given),
      );
    }
    if (handlers.size === 0) throw invalidArgumentError('the handlers must name at least one event type');
    return handlers;
  }

  #describeUnknownType(type: unknown): string {
    const known = [...this.#formatsByType.keys()].join(', ');
    return `the log ${this.#prefix} has no schema for the type ${describeArgument(type)}; its types are ${known}`;
  }
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !isArray(value);
}
