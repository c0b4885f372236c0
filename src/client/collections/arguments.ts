// Validates the schema and options of a collection, in the manner of `../arguments.ts`.

import * as check from '../arguments.js';
import type { CollectionOptions } from '../options.js';
import { codecs, type Codec, type FullCodec } from './codecs.js';
import { ValueFormat, versionMax } from './value-format.js';
import type { StandardSchema } from './schema.js';

export function createValueFormat<Value, Input>(
  schema: StandardSchema<Input, Value>,
  options: CollectionOptions<Value, Input>,
): ValueFormat<Value, Input> {
  const { codec, version = 1, upgrade, downgrade } = options;
  // An invalid schema may be any value, including `undefined`.
  const standard = check.readUntrustedObject('schema', () => (schema as typeof schema | undefined)?.['~standard']);
  if (standard?.version !== 1 || typeof standard.validate !== 'function') {
    throw check.invalidArgumentError(
      'schema must implement Standard Schema version 1, as recent versions of zod, valibot and arktype do',
    );
  }
  if (!Number.isInteger(version) || version < 1 || version > versionMax) {
    throw check.invalidArgumentError(
      `version must be an integer 1 .. ${versionMax}, not ${check.describeArgument(version)}`,
    );
  }
  if (typeof upgrade !== (version === 1 ? 'undefined' : 'function')) {
    throw check.invalidArgumentError(
      'upgrade must be a function if version is 2 or more, and must be absent for version 1',
    );
  }
  if (downgrade !== undefined && (version === 1 || typeof downgrade !== 'function'))
    throw check.invalidArgumentError('downgrade must be a function, and needs a version of 2 or more');
  return new ValueFormat(schema, resolveCodec(codec), version, upgrade, downgrade);
}

function resolveCodec<Value>(given: CollectionOptions<Value>['codec']): FullCodec<Value> {
  if (given === undefined) return codecs.json;
  if (typeof given === 'string' && Object.hasOwn(codecs, given)) return codecs[given];
  // A second argument could mean something else to a custom codec, such as a length.
  if (typeof given === 'object' && check.readUntrustedObject('codec', () => isCodec(given)))
    return { encode: (value) => given.encode(value), decode: (bytes) => given.decode(bytes) };
  const names = Object.keys(codecs).join(', ');
  throw check.invalidArgumentError(
    `codec must be ${names}, or an object with encode and decode, not ${check.describeArgument(given)}`,
  );
}

function isCodec(given: Partial<Codec<never>> | null): boolean {
  return typeof given?.encode === 'function' && typeof given.decode === 'function';
}
