// An empty list of the kit. The API returns the same for a misspelled prefix, so this checks that the item exists.

import type { ComponentChildren, VNode } from 'preact';
import { getJson } from '../data/api.js';
import { useLoad } from '../data/load.js';
import { encodeUtf8, formatKey, type ByteString } from '../text/bytes.js';
import { prefixToSpan } from '../text/spans.js';
import { EmptyState, LoadResultView } from '../ui/parts.js';

interface EmptyListProps {
  readonly kind: 'log' | 'queue' | 'service';
  readonly prefix: ByteString;
  readonly title: string;
  readonly children: ComponentChildren;
}

export function EmptyList({ kind, prefix, title, children }: EmptyListProps): VNode {
  const read = async (stop: AbortSignal): Promise<boolean> => {
    const found = await getJson<{ items: { kind: string; prefix: string }[] }>(
      '/v1/kit',
      { ...prefixToSpan(prefix) },
      stop,
    );
    return found.items.some((item) => item.kind === kind && encodeUtf8(item.prefix) === prefix);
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
