// The `audit` section of the cluster file: which decisions of access control a node records, and where.

import { z } from 'zod';

/** Each level includes those before it. */
export const auditLevels = ['denied', 'writes', 'all'] as const;

/** The settings of the audit log. */
export interface AuditConfig {
  /**
   * What is recorded besides logins and access changes: refusals, also applied writes, or also every allowed
   * request. Default: `denied`.
   */
  readonly level?: 'denied' | 'writes' | 'all' | undefined;
  /** The file to append to, relative to the data directory. Default: standard error. */
  readonly file?: string | undefined;
}

/** @internal */
export const auditSchema = z.strictObject({
  level: z.enum(auditLevels).optional(),
  file: z
    .string()
    .regex(/^[^\0]+$/, 'must be a path')
    .optional(),
});
