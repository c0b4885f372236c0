// Nodes up to 0.8.0 report their warnings only as text. This file recovers the kinds that decide something from the
// wording of those releases. A newer node sends the kinds, and its text is never read.

import type { NodeWarning, SpaceShortageKind } from '../../wire/clients/warnings.js';
import type { NodeReport } from '../options.js';

/** A warning of any release. The kind is `undefined` for text of an older node that decides nothing. */
export type ClassifiedWarning = NodeWarning | { readonly kind: undefined; readonly message: string };

type ReportFields<Name extends keyof NodeReport> = { readonly [N in Name]?: NodeReport[N] | undefined };

export type SpaceFields = ReportFields<'spaceShortage' | 'spaceShortageKind' | 'quota'>;

const clientLimitPattern = /(?:^|; )((?:watches|connections) use \d+ of the \d+ that .+? shows who has them)/g;

/** The node's warnings. Of an older node, all but the `clientLimit` warnings stay joined in one. */
export function listWarnings({
  warnings,
  trouble = '',
}: ReportFields<'warnings' | 'trouble'>): readonly ClassifiedWarning[] {
  if (warnings !== undefined) return warnings;
  const rest = trouble.replaceAll(clientLimitPattern, '').replace(/^; /, '');
  const kind = rest.includes('the disk is hung') ? 'hungDisk' : undefined;
  return [
    ...(rest === '' ? [] : [{ kind, message: rest } as const]),
    ...[...trouble.matchAll(clientLimitPattern)].map(([, message = '']) => ({ kind: 'clientLimit', message }) as const),
  ];
}

/** What the node is short of; `undefined` if it has enough space. */
export function findShortageKind({
  spaceShortage,
  spaceShortageKind,
  quota,
}: SpaceFields): SpaceShortageKind | undefined {
  if (spaceShortageKind !== undefined || spaceShortage === undefined) return spaceShortageKind;
  const isAtQuota = quota !== undefined && quota.dataBytes >= quota.quotaBytes;
  return isAtQuota && !spaceShortage.includes('disk') ? 'quota' : 'disk';
}
