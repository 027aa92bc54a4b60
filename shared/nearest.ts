/** "Did you mean" suggestions: finds the known word with the smallest edit distance from an unknown one. */

/** Returns the closest word, ignoring case, or `undefined` if none is close enough. */
export function findNearestWord(input: string, words: Iterable<string>): string | undefined {
  // Allow one edit per three letters. With more, every short word would match.
  let bestDistance = Math.ceil(input.length / 3) + 1;
  let found: string | undefined;
  for (const word of words) {
    if (Math.abs(word.length - input.length) >= bestDistance) {
      continue;
    }
    const distance = getEditDistance(input.toLowerCase(), word.toLowerCase());
    if (distance >= bestDistance) {
      continue;
    }
    bestDistance = distance;
    found = word;
  }
  return found;
}

/** Returns a suffix such as `; did you mean "POST"?`, or an empty string. */
export function formatDidYouMean(input: string, words: Iterable<string>): string {
  const word = findNearestWord(input, words);
  return word === undefined ? "" : `; did you mean ${JSON.stringify(word)}?`;
}

/**
 * Counts insertions, deletions, substitutions and adjacent transpositions (optimal string alignment
 * distance).
 */
function getEditDistance(a: string, b: string): number {
  let beforeLast: number[] = [];
  let last = Array.from({ length: b.length + 1 }, (_, index) => index);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const isSame = a[i - 1] === b[j - 1];
      const isTransposed = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      row[j] = Math.min(
        (last[j] ?? 0) + 1,
        (row[j - 1] ?? 0) + 1,
        (last[j - 1] ?? 0) + (isSame ? 0 : 1),
        isTransposed ? (beforeLast[j - 2] ?? 0) + 1 : Number.POSITIVE_INFINITY,
      );
    }
    beforeLast = last;
    last = row;
  }
  return last[b.length] ?? 0;
}
