/** `npm run mistakes`: whether the tests notice all that the tests of an earlier commit did. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { fail, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { parseIntegerOption } from "../../cli/terminal/values.ts";
import { ROOT } from "../../scripts/entries.ts";
import { quote } from "../../shared/quote.ts";
import { scoped } from "../bench/scope.ts";
import { RELEASE } from "../tools/released.ts";
import { Clone } from "./clone.ts";
import { drawMistakes, type Mistake } from "./draw.ts";
import { unnoticed } from "./notice.ts";

const HELP = `npm run mistakes -- [--before COMMIT] [--count N] [--seed N] [FILE...]

Plants small mistakes into a clone of the last commit, and says which test notices each. Those that none notices are
planted into the earlier commit, too. Exits 1 if its tests notice one of them. 60 mistakes take over an hour.
With files, only the mistakes that were drawn in these are planted.

  --before COMMIT  default ${RELEASE}, the release before
  --count N        default 60
  --seed N         default 1
`;

const COUNT_MAX = 1_000;

function commitOf(name: string): string {
  const args = ["rev-parse", "--verify", "--quiet", "--end-of-options", `${name}^{commit}`];
  try {
    return execFileSync("git", args, { cwd: ROOT, encoding: "utf8", stdio: "pipe" }).trim();
  } catch {
    return fail(`there is no commit ${quote(name)} here`);
  }
}

const say = (verdict: string, { file, wrong }: Mistake): void =>
  console.log(`${verdict}\n  ${file}: ${wrong.trim()}`);
/** A run that ends without naming the file that failed leaves several. */
const oneOf = (tests: readonly string[]): string => tests.join(" or ");
const warn = (tests: readonly string[]): void =>
  console.log(`passed over, as no single mistake explains the failure: ${tests.join(" ")}`);

await runCli(async () => {
  const text = { type: "string" } as const;
  const { values, positionals } = parseOptions({ before: text, count: text, seed: text }, HELP, COUNT_MAX);
  const count = parseIntegerOption("--count", values.count ?? "60", 1, COUNT_MAX);
  const seed = parseIntegerOption("--seed", values.seed ?? "1", 0, 2 ** 32 - 1);
  const [last, earlier] = [commitOf("HEAD"), commitOf(values.before ?? RELEASE)];
  return await scoped(async ({ folder, signal }) => {
    const now = new Clone(join(await folder(), "now"), last, signal);
    const before = new Clone(join(await folder(), "before"), earlier, signal);
    const drawn = drawMistakes(now.sources, before.sources, count, seed);
    const other = positionals.find((name) => !drawn.some(({ file }) => file === name));
    if (other !== undefined) fail(`no mistake was drawn in ${quote(other)}`);
    const mistakes = drawn.filter(({ file }) => positionals.length === 0 || positionals.includes(file));
    const sayNoticed = (one: Mistake, tests: readonly string[]): void =>
      say(`noticed by ${oneOf(tests)}`, one);
    const missed = await unnoticed(now, mistakes, sayNoticed, warn);
    const testsBefore = new Map<Mistake, readonly string[]>();
    const never = await unnoticed(before, missed, (one, tests) => testsBefore.set(one, tests), warn);
    // Of mistakes that are planted together one may hide another, so these get a second try.
    const near = (one: Mistake): readonly string[] => testsBefore.get(one) ?? [];
    const again = { groups: now.groups, run: now.run.bind(now), near };
    const lost = await unnoticed(again, [...testsBefore.keys()], sayNoticed, warn);
    for (const one of never) say("noticed neither now nor before", one);
    for (const one of lost) say(`LOST: ${oneOf(near(one))} noticed it`, one);
    const noticed = mistakes.length - never.length - lost.length;
    console.log(`${noticed} of ${mistakes.length} are noticed, ${lost.length} only before`);
    return lost.length > 0 ? 1 : 0;
  });
});
