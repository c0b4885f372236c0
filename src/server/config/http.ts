// The `http` section of the cluster file: whether a node serves the HTTP API, and to which web pages.

import { z } from 'zod';

/** The settings of the HTTP API. */
export interface HttpConfig {
  /** Whether the node serves the API under `/v1`. Default: `true`. */
  readonly enabled?: boolean | undefined;
  /**
   * Names that a request without TLS may have in `Host`, such as that of a proxy, with or without a port. IP
   * addresses, `localhost` and the members' addresses are always accepted.
   */
  readonly hosts?: readonly string[] | undefined;
  /** The origins of other web pages that may call the API, such as `https://admin.example.com`. */
  readonly origins?: readonly string[] | undefined;
}

const hostPattern = /^[a-z0-9_][a-z0-9._-]{0,252}(?::\d{1,5})?$/i;

/** Whether the text is exactly what a browser sends in `Origin`, apart from case. */
function isOrigin(text: string): boolean {
  return !text.includes('*') && URL.canParse(text) && new URL(text).origin === text.toLowerCase();
}

/** @internal */
export const httpSchema = z.strictObject({
  enabled: z.boolean().optional(),
  hosts: z
    .array(z.string().regex(hostPattern, 'must be a host name such as kv.example.com, without scheme or *'))
    .optional(),
  origins: z
    .array(
      z.string().refine(isOrigin, 'must be an origin such as https://example.com, without path, default port or *'),
    )
    .optional(),
});
