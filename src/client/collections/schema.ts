// The part of Standard Schema (https://standardschema.dev) that collections use, and validation against it.
// The types are declared here so that the package's types need no dependency.

/** A schema from any library that implements Standard Schema version 1, such as zod, valibot or arktype. */
export interface StandardSchema<Input = unknown, Value = Input> {
  readonly '~standard': {
    readonly version: 1;
    /** The name of the library. */
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Value> | Promise<SchemaResult<Value>>;
    readonly types?: { readonly input: Input; readonly output: Value } | undefined;
  };
}

/** The result of validation: the output value, or a list of issues. */
export type SchemaResult<Value> =
  { readonly value: Value; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

/** One validation failure: its message and the path of the invalid field. */
export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type SchemaTypes<Schema extends StandardSchema> = NonNullable<Schema['~standard']['types']>;

/** The input type of a schema: what a collection's `put` accepts. */
export type SchemaInput<Schema extends StandardSchema> = SchemaTypes<Schema>['input'];

/** The output type of a schema: what a collection's reads return. */
export type SchemaValue<Schema extends StandardSchema> = SchemaTypes<Schema>['output'];

/** Field names and array indexes from the top of a value to one of its parts. */
export type ValuePath = readonly string[];

/** A schema rejected a value. The message names the first few invalid fields and their issues. */
export class ValidationError extends Error {
  readonly issues: readonly { readonly path: string; readonly message: string }[];
  readonly paths: readonly ValuePath[];

  constructor(issues: readonly SchemaIssue[]) {
    const named = issues.map(({ path = [], message }) => ({ path: path.map(formatPathSegment).join('.'), message }));
    const shown = named
      .slice(0, issuesShownMax)
      .map(({ path, message }) => (path === '' ? message : `${path}: ${message}`));
    const more = named.length - shown.length;
    super(`${shown.join('; ')}${more > 0 ? `; and ${more} more` : ''}`);
    this.issues = named;
    this.paths = issues.map(({ path = [] }) => Array.from(path, formatPathSegment));
  }
}

const issuesShownMax = 3;

function formatPathSegment(segment: PropertyKey | { readonly key: PropertyKey }): string {
  return String(typeof segment === 'object' ? segment.key : segment);
}

/** A check or transform of a schema threw instead of reporting an issue. `cause` is what it threw. */
export class SchemaThrewError extends Error {
  constructor(cause: unknown) {
    super(`a check in the schema threw: ${cause instanceof Error ? cause.message : String(cause)}`, {
      cause,
    });
  }
}

/** Returns the schema's output for a value. Throws a `ValidationError` or a `SchemaThrewError`. */
export function validateValue<Value>(schema: StandardSchema<unknown, Value>, value: unknown): Value {
  let result: SchemaResult<Value> | Promise<SchemaResult<Value>>;
  try {
    result = schema['~standard'].validate(value);
  } catch (error) {
    throw new SchemaThrewError(error);
  }
  if ('then' in result) {
    // Prevents an unhandled rejection.
    Promise.resolve(result).catch(() => undefined);
    throwIfZodCheckThrows(schema, value);
    const message =
      'the schema checks this value asynchronously, but a collection needs a synchronous schema; run slow checks before the call';
    throw new ValidationError([{ message }]);
  }
  if (result.issues !== undefined) throw new ValidationError(result.issues);
  return result.value;
}

/**
 * Throws a `SchemaThrewError` if a zod check threw. zod's `validate` returns a promise both when a check is
 * asynchronous and when a check threw. `safeParse` throws in both cases, and only its error message
 * distinguishes them in both zod 3 and zod 4.
 */
function throwIfZodCheckThrows(schema: StandardSchema<unknown, unknown>, value: unknown): void {
  const zod = schema as { safeParse?: (value: unknown) => unknown };
  try {
    if (schema['~standard'].vendor === 'zod') zod.safeParse?.(value);
  } catch (error) {
    if (!(error instanceof Error && /synchronous parse/i.test(error.message))) throw new SchemaThrewError(error);
  }
}
