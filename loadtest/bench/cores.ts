/** A decision of today's core beside one of the release before, in the same run; and what it costs to keep a client's usage. */
import { fork } from "node:child_process";
import { on } from "node:events";
import { NO_HISTORY, releasedSource } from "../tools/released.ts";
import { type ClaimResult, figureOf, interleave, type Variant } from "./interleave.ts";
import { atMost, type Context, claimLines, figureColumns, type Outcome, outcome, tabulate } from "./part.ts";
import { type Scope, scoped } from "./scope.ts";

const CASES = ["quiet clients", "two rules", "new clients", "a blocked client"];
const [TODAY, BEFORE] = ["today", "the release before"];
/** The same clients under two rules that differ in nothing but `usage = true`. */
const [WITHOUT, WITH] = ["without usage", "with usage"];
/** What keeping usage may cost, ns. */
const METERED_MAX = 100;

/** Cases that are measured in one process. */
function variantsOf(scope: Scope, core: string, cases: readonly string[], end = ""): readonly Variant[] {
  const child = fork(new URL("core-cases.ts", import.meta.url), [core, ...cases]);
  scope.keep({ stop: () => child.kill() });
  const told = on(child, "message", { close: ["exit"] });
  return cases.map((name) => {
    let spent = 0;
    const run = async (): Promise<void> => {
      scope.signal.throwIfAborted();
      child.send(name);
      const { done, value } = await told.next();
      if (done) throw new Error(`the process for ${name}, ${core}, has ended`);
      spent += value[0];
    };
    return { name: name + end, operations: 1, now: () => spent, run };
  });
}

export const bench = ({ rounds, progress }: Context): Promise<Outcome> =>
  scoped(async (scope) => {
    const isCompared = releasedSource() !== undefined;
    const cores = isCompared ? [TODAY, BEFORE] : [TODAY];
    const variants = [
      ...CASES.flatMap((name) => cores.flatMap((core) => variantsOf(scope, core, [name], `, ${core}`))),
      ...variantsOf(scope, "usage", [WITHOUT, WITH]),
    ];
    const compared = CASES.map((name) => ({ faster: `${name}, ${TODAY}`, slower: `${name}, ${BEFORE}` }));
    const tested = [{ faster: WITHOUT, slower: WITH }, ...(isCompared ? compared : [])];
    const measured = await interleave(variants, tested, { rounds, warmUps: 6, progress });
    const [metered, ...claims] = measured.claims as [ClaimResult, ...ClaimResult[]];
    // By the median of the rounds' own ratios: a round is over before the machine changes.
    const usageNs = (metered.ratio - 1) * figureOf(measured, WITHOUT).median;
    const text = [
      `Decisions: ns of processor time each, medians of ${rounds} rounds`,
      tabulate(measured.figures, figureColumns("ns")),
      isCompared ? claimLines(claims) : NO_HISTORY,
    ];
    return outcome(text, { ...measured, claims, isCompared }, [
      ...claims.map(({ faster, ratio, beyondNoise }) => ({
        text: `${faster}: a decision is no slower than the release's in the same run`,
        actual: ratio,
        met: ratio >= 1 || !beyondNoise,
      })),
      atMost(`to keep what a client uses takes at most ${METERED_MAX} ns`, usageNs, METERED_MAX),
    ]);
  });
