// Lists the fields of the cluster file from its schema, for the manual and the compatibility tests.

import { z } from 'zod';
import { clusterFileSchema } from '../src/server/config/cluster-file.js';

type Schema = z.core.JSONSchema.JSONSchema;

export interface ClusterFileField {
  /** Such as `leaderLease`, `etcd.listen` or `members[].id`. */
  readonly path: string;
  /** Whether the object that holds the field must have it. */
  readonly isRequired: boolean;
  /** The JSON types that the field accepts. */
  readonly types: readonly string[];
  /** The accepted values of an enumeration, or of the items of an array. Empty for other fields. */
  readonly choices: readonly string[];
}

export function clusterFileFields(): ClusterFileField[] {
  return fieldsOf(z.toJSONSchema(clusterFileSchema, { io: 'input' }), '');
}

function fieldsOf({ properties = {}, required = [] }: Schema, prefix: string): ClusterFileField[] {
  return Object.entries(properties as Record<string, Schema>).flatMap(([name, schema]) => {
    const path = prefix + name;
    const items = schema.items as Schema | undefined;
    if (schema.properties !== undefined) return fieldsOf(schema, `${path}.`);
    if (items?.properties !== undefined) return fieldsOf(items, `${path}[].`);
    const types = (schema.anyOf ?? [schema]).flatMap(({ type }) => type ?? []);
    const choices = ((items ?? schema).enum ?? []).map(String);
    return [{ path, isRequired: required.includes(name), types, choices }];
  });
}
