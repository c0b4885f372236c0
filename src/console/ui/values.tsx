// Shows a value, and the difference between two. Values only ever become text nodes.

import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { formatBytes } from '../../base/units.js';
import { decodeUtf8, hexDump, toPrintableLines, type ByteString } from '../text/bytes.js';
import { diffValues } from '../text/diff.js';
import { describeLayout, splitVersionOrBomPrefix, toEditable } from '../text/editable.js';
import { indentJson } from '../text/format.js';
import { Badge, Tabs } from './parts.js';

type Format = 'JSON' | 'Text' | 'Hex';

/** Laying out a megabyte of text blocks the page, so a large value is shown in part at first. */
const previewCharactersMax = 32_768;

export function ValueView({ value, label = 'Value' }: { readonly value: ByteString; readonly label?: string }): VNode {
  const [chosen, choose] = useState<Format | undefined>(undefined);
  const [isWhole, setWhole] = useState(false);
  const texts = useMemo(() => {
    const layout = toEditable(value)?.layout;
    const text = layout
      ? decodeUtf8(splitVersionOrBomPrefix(value).body)?.replaceAll(layout.lineEnd, '\n')
      : decodeUtf8(value);
    const json = text && /^\s*[[{]/.test(text) ? indentJson(text) : undefined;
    return { JSON: json, Text: text, layoutName: layout && describeLayout(layout) };
  }, [value]);
  const formats = (['JSON', 'Text', 'Hex'] as const).filter((one) => one === 'Hex' || texts[one] !== undefined);
  const format = formats.find((one) => one === chosen) ?? formats[0] ?? 'Hex';
  const source = format === 'Hex' ? value : (texts[format] ?? '');
  const part = isWhole ? source : source.slice(0, format === 'Hex' ? previewCharactersMax / 4 : previewCharactersMax);
  const shown = useMemo(() => (format === 'Hex' ? hexDump(part) : toPrintableLines(part)), [format, part]);
  return (
    <div class="value">
      <div class="row">
        <Tabs label="Format" options={formats} value={format} onChange={choose} />
        <span class="muted">{label === 'Value' ? formatBytes(value.length) : label}</span>
        {texts.layoutName && <Badge>{texts.layoutName}</Badge>}
        {part.length < source.length && (
          <button class="quiet" onClick={() => setWhole(true)}>
            Show all
          </button>
        )}
      </div>
      <pre class={format === 'Hex' ? 'unwrapped' : undefined} role="region" aria-label={label} tabIndex={0}>
        {shown}
        {part.length < source.length && '…'}
      </pre>
    </div>
  );
}

/** `undefined` is a key that does not exist. */
export function DiffView({
  before,
  after,
}: {
  readonly before: ByteString | undefined;
  readonly after: ByteString | undefined;
}): VNode {
  const [isWhole, setWhole] = useState(false);
  const lines = useMemo(() => diffValues(before, after, isWhole), [before, after, isWhole]);
  if (before === after) return <p class="muted">The values are the same.</p>;
  return (
    <div class="diff" role="region" aria-label="Difference" tabIndex={0}>
      {lines.map(({ kind, text }) => (
        <div class={kind}>{text}</div>
      ))}
      {lines.some(({ hidesChanges }) => hidesChanges) && (
        <button type="button" class="quiet" onClick={() => setWhole(true)}>
          Show all changes
        </button>
      )}
    </div>
  );
}
