// The `metrics` section of the cluster file: the metrics that a node exports only on request.

import { z } from 'zod';

/** The settings of `/metrics`. */
export interface MetricsConfig {
  /** Whether `/metrics` also has the requests, connections and watches of each user. Default: `false`. */
  readonly users?: boolean | undefined;
}

/** @internal */
export const metricsSchema = z.strictObject({ users: z.boolean().optional() });
