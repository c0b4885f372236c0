// Quotes words for a POSIX shell, in suggested commands and in completion scripts.

/** Quotes the word only if it needs that. zsh expands a `=` at the start of a word, and after a `:` in an assignment. */
export function quoteForShell(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) && !/(^|:)=/.test(word) ? word : singleQuote(word);
}

export function singleQuote(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}
