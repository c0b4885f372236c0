// Quotes words for a POSIX shell, in suggested commands and in completion scripts.

/** Quotes the word only if it needs that. */
export function quoteForShell(word: string): string {
  return /^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word) ? word : singleQuote(word);
}

export function singleQuote(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}
