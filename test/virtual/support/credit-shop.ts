/** A deployment that sells credits under the rule `api`, and the operator's steps that move them. */
import type { CreditEntry, ImportResult } from "../../../shared/protocol/list-entries.ts";
import { type DeploymentOptions, deploy, type Isolate, type Rules, SECOND } from "./deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "./front-ends.ts";

const PREPAID = { window: "month", limit: 0 } as const;

export const sumEntries = (entries: readonly CreditEntry[]): number =>
  entries.reduce((total, { lots, owed }) => lots.reduce((sum, { amount }) => sum + amount, total - owed), 0);

export async function deployShop(options: DeploymentOptions<unknown> = {}, rule: Rules[string] = PREPAID) {
  const getSecret = (number: number): string => String(10 + number).repeat(32);
  const site = await deploy({
    rules: { api: rule },
    env: { ADMIN_TOKEN, KEY_DISPLAY: "plain", KEY_SECRET: getSecret(0) },
    ...options,
  });
  let isolate: Isolate | undefined;
  const frontEnds = createFrontEnds(() => {
    if (isolate?.hasEnded !== false) {
      isolate = site.startIsolate();
    }
    return isolate as Isolate;
  });
  const { code, http } = frontEnds;
  const exportCredits = async (inactive = true): Promise<CreditEntry[]> =>
    (await http(`credits?inactive=${inactive}`)).credits;
  const importCredits = (credits: readonly object[]): Promise<ImportResult> => http("import", { credits });
  const redeploy: typeof site.redeploy = async (changes) => {
    await site.advance(2 * SECOND);
    await site.redeploy(changes);
  };
  return {
    ...frontEnds,
    site,
    redeploy,
    exportCredits,
    importCredits,
    buy: (key: string, amount: number, more = {}) =>
      code("topUp", "api", key, amount, { carryOver: true, ...more }),
    spend: (key: string, cost: number) => code("limit", "api", key, { cost }),
    getBalance: async (key: string): Promise<number> => (await code("peek", "api", key)).credits ?? 0,
    /** The first secret has the number 0. */
    rotate: (number: number) => redeploy({ env: { KEY_SECRET: getSecret(number) } }),
    edit: (changes: object) => redeploy({ rules: { api: { ...rule, ...changes } } }),
    move: async () => importCredits(await exportCredits()),
    /** Lets `count` commands succeed. All later ones fail, either before or after the owner executes them. */
    async importInterrupted(
      credits: readonly object[],
      count: number,
      losesReply = false,
    ): Promise<ImportResult> {
      let sent = 0;
      const fault = losesReply ? { losesReply } : { error: new Error("interrupted") };
      const heal = site.network.inject({ to: "owner", method: "command" }, () =>
        sent++ < count ? undefined : fault,
      );
      return importCredits(credits).finally(heal);
    },
  };
}

export type Shop = Awaited<ReturnType<typeof deployShop>>;

/** A shop whose rule counts requests by their `Authorization` header. */
export async function deployTokenShop(options: DeploymentOptions<unknown> = {}, fields: object = {}) {
  const shop = await deployShop(options, {
    ...PREPAID,
    match: { path: "/" },
    key: ["header:authorization"],
    ...fields,
  });
  let usual = shop.site.startIsolate();
  const send = async (authorization: string, isolate?: typeof usual): Promise<boolean> => {
    if (usual.hasEnded) {
      usual = shop.site.startIsolate();
    }
    return (await (isolate ?? usual).fetch("/", { headers: { authorization } })).ok;
  };
  /** Returns how many requests are allowed before the first rejection. */
  const drain = async (authorization: string): Promise<number> => {
    let allowed = 0;
    for (; allowed < 200 && (await send(authorization)); allowed += 1) {
      await shop.site.advance(5 * SECOND);
    }
    return allowed;
  };
  return { ...shop, send, drain };
}
