// An empty list of the kit. The API returns the same for a misspelled prefix, so this checks that the item exists.

import type { ComponentChildren, VNode } from 'preact';
import { findKitItems, type KitKind } from '../data/kit-items.js';
import { useLoad } from '../data/load.js';
import { formatKey, type ByteString } from '../text/bytes.js';
import { prefixToSpan } from '../text/spans.js';
import { EmptyState, LoadResultView } from '../ui/parts.js';

interface EmptyListProps {
  readonly kind: KitKind;
  readonly prefix: ByteString;
  readonly title: string;
  readonly children: ComponentChildren;
}

export function EmptyList({ kind, prefix, title, children }: EmptyListProps): VNode {
  const read = async (stop: AbortSignal): Promise<boolean> => {
    const { items } = await findKitItems([prefixToSpan(prefix)], stop);
    return items.some((item) => item.kind === kind && item.prefix === prefix);
  };
  const exists = useLoad(read, [kind, prefix], { pollIntervalMs: 5_000 });
  return (
    <LoadResultView result={exists}>
      {(isFound) =>
        isFound ? (
          <EmptyState title={title}>{children}</EmptyState>
        ) : (
          <EmptyState title={`No ${kind} was found at ${formatKey(prefix)}`}>
            The prefix is misspelled, or the {kind} has no keys at the moment.
          </EmptyState>
        )
      }
    </LoadResultView>
  );
}
