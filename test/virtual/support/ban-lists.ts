/** A deployment for the tests of bans and overrides. All isolates are in the region `enam`. */
import { type Rules, SECOND } from "./deployment.ts";
import { createFrontEnds, deployForAllTests, type FrontEnds } from "./front-ends.ts";

/** Under this rule, an isolate allows a client's first requests locally, unless its hub has an entry for the client. */
export const RULE = { window: "30d", limit: 20, threshold: 8 } as const;

export function deployWithLists(rules: Rules, env: object = {}) {
  const { at, ...deployment } = deployForAllTests({
    rules,
    env,
    worker({ createLimiter, load, rules }) {
      const probe = { ...RULE, match: { path: "/probe" } } as const;
      const limiter = createLimiter({ rules: { ...rules, probe }, plugins: [load("api").api] });
      return { limiter, fetch: limiter.protect(() => new Response("ok")).fetch };
    },
  });
  const { getSite, advance } = deployment;

  /** Returns a new isolate that has served one other client, and has then received its hub's lists. */
  async function startConnectedIsolate(): Promise<FrontEnds> {
    const isolate = getSite().startIsolate("ORD");
    await isolate.fetch("/probe");
    await advance(SECOND);
    return createFrontEnds(() => isolate);
  }

  /** Returns the names of the rows that the selected objects have stored. */
  const listRows = (selector: string): string[] =>
    getSite()
      .objects(selector)
      .flatMap(({ storage }) => [...storage.rows.keys()]);

  return { ...deployment, ...at("ORD"), startConnectedIsolate, listRows };
}
