// Measures and shortens text by the columns that it takes in a terminal.

/** Terminals differ on rare characters, so the pattern rather counts one too many as wide. */
const widePattern =
  /[\p{Emoji_Presentation}\p{Ideographic}\p{Script=Han}\p{Script=Hangul}\u2329\u232a\u2630-\u2637\u2e80-\ua4cf\ufe10-\ufe19\ufe30-\ufe6f\uff01-\uff60\uffe0-\uffe6\u{16fe0}-\u{1b2ff}\u{1f200}-\u{1f2ff}]|\ufe0f/u;
const zeroWidthPattern = /[\p{Mn}\p{Me}\p{Cf}]/u;
/**
 * A flag, or a character with its marks and with the parts that are joined to it. `Intl.Segmenter` would be exact, but
 * crashes the builds of Node that lack ICU's break data (nodejs/node#51752).
 */
const characterPattern = /\p{Regional_Indicator}{2}|.(?:\u200d.|[\p{M}\p{Cf}\p{Emoji_Modifier}])*/gsu;

/** Each part of a composed emoji counts, because some terminals draw the parts one by one. */
export function displayWidth(text: string): number {
  let width = 0;
  for (const character of text) width += widePattern.test(character) ? 2 : zeroWidthPattern.test(character) ? 0 : 1;
  return width;
}

/** Replaces the middle of a text that is too wide with `…`, and keeps at most `endWidth` columns of its end. */
export function shortenToWidth(text: string, width: number, endWidth = 0): string {
  if (displayWidth(text) <= width) return text;
  const characters = text.match(characterPattern) ?? [];
  const end = takeWidth(characters.toReversed(), Math.min(endWidth, Math.floor(width / 2)))
    .reverse()
    .join('');
  return `${takeWidth(characters, width - 1 - displayWidth(end)).join('')}…${end}`;
}

function takeWidth(characters: readonly string[], width: number): string[] {
  let usedWidth = 0;
  return characters.filter((character) => (usedWidth += displayWidth(character)) <= width);
}
