/** Small mistakes in source text, drawn by a seed. Nothing here reads a test. Pure. */
import { seededRandom, shuffled } from "../tools/random.ts";

/** One line of a file, and what stands there instead. */
export interface Mistake {
  readonly file: string;
  readonly right: string;
  readonly wrong: string;
}

/** Texts by their paths. */
export type Sources = ReadonlyMap<string, string>;

const SWAPS = [
  [" === ", " !== "],
  [" !== ", " === "],
  [" && ", " || "],
  [" || ", " && "],
  [" > ", " <= "],
  [" >= ", " < "],
  [" < ", " >= "],
  [" <= ", " > "],
  [" - ", " + "],
  [" + 1", " + 2"],
  ["Math.max(", "Math.min("],
  ["Math.min(", "Math.max("],
] as const;

const standsOnce = (line: string, lines: readonly string[]): boolean =>
  lines.includes(line) && lines.indexOf(line) === lines.lastIndexOf(line);

/** A swap in a comment or a quotation would change nothing that a test has to notice. */
const endsInCode = (start: string): boolean =>
  !/^\s*\*|\/[/*]/.test(start) && ['"', "`"].every((mark) => start.split(mark).length % 2 === 1);

/** At most `count` mistakes, each in another file, and on a line that both sources have once. */
export function drawMistakes(now: Sources, before: Sources, count: number, seed: number): readonly Mistake[] {
  const possible = [...now].flatMap(([file, text]) => {
    const [lines, linesBefore] = [text.split("\n"), before.get(file)?.split("\n") ?? []];
    return lines.flatMap((right) =>
      SWAPS.filter(([from]) => right.includes(from) && endsInCode(right.slice(0, right.indexOf(from))))
        .filter(() => standsOnce(right, lines) && standsOnce(right, linesBefore))
        .map(([from, to]) => ({ file, right, wrong: right.replace(from, to) })),
    );
  });
  const byFile = new Map(shuffled(possible, seededRandom(seed)).map((mistake) => [mistake.file, mistake]));
  return [...byFile.values()].slice(0, count);
}

export const planted = (text: string, { right, wrong }: Mistake): string =>
  text
    .split("\n")
    .map((line) => (line === right ? wrong : line))
    .join("\n");
