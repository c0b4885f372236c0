// HTML escaping. Keys, values, names and messages are untrusted, so all text in the report must pass through
// here.

const htmlEntities: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
};

/** Escapes text for an element or a quoted attribute, and makes invisible characters visible. */
export function escapeHtml(text: string): string {
  return escapeControls(text).replace(/[&<>"']/g, (character) => htmlEntities[character] ?? '');
}

/** Serializes JSON for a script element, escaped so that it cannot close the element. */
export function toScriptSafeJson(value: unknown): string {
  return JSON.stringify(value, (_key, part: unknown) =>
    typeof part === 'string' ? escapeControls(part) : part,
  ).replace(/</g, '\\u003c');
}

/**
 * Replaces invisible and bidirectional control characters by their code points. Tabs and newlines are kept.
 */
function escapeControls(text: string): string {
  return text.replace(/(?![\t\n])[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu, (character) => {
    return `\\u${(character.codePointAt(0) ?? 0).toString(16).padStart(4, '0')}`;
  });
}
