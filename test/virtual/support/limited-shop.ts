/** A Worker with monthly quotas, and its dashboard without a browser. Customers send their requests from ORD. */
import { expect } from "vitest";
import { describeClientStatus } from "../../../plugins/dashboard/page/clients/client-status.ts";
import { buildTableRows } from "../../../plugins/dashboard/page/clients/client-table.ts";
import { createCachedHistory, mergeHistory } from "../../../plugins/dashboard/page/clients/denial-history.ts";
import { getClientId } from "../../../plugins/dashboard/page/clients/known-status.ts";
import { buildModel } from "../../../plugins/dashboard/page/model.ts";
import { createState } from "../../../plugins/dashboard/page/stream/state.ts";
import { applyMessage } from "../../../plugins/dashboard/page/stream/state-updates.ts";
import { REGIONS } from "../../../shared/places/region.ts";
import { SECOND } from "./deployment.ts";
import { createFrontEnds, deployForEachTest } from "./front-ends.ts";

export const [ANN, BYSTANDER] = ["ann", "bob"];

export const RULES = {
  api: { match: false, limit: 10, limits: { pro: 1_000 }, window: "month" },
  strict: { match: false, limit: 10, window: "month", block_for: "10d" },
} as const;

export function useShop() {
  const deployment = deployForEachTest({
    rules: RULES,
    env: { KEY_DISPLAY: "plain" },
    worker({ createLimiter, load, rules }) {
      const limiter = createLimiter({ rules, plugins: [load("dashboard").dashboard] });
      const { fetch } = limiter.protect(async (request: Request) => {
        const { headers, url } = request;
        const options = {
          plan: headers.get("x-plan") ?? undefined,
          limit: Number(headers.get("x-limit")) || undefined,
        };
        const { success } = await limiter.limit(
          new URL(url).pathname.slice(1),
          `${headers.get("x-user")}`,
          options,
        );
        return new Response(null, { status: success ? 200 : 429 });
      });
      return { limiter, fetch };
    },
  });
  const { at, advance, now, getSite } = deployment;

  const send = async (user: string, rule = "api", headers = {}): Promise<number> =>
    (await at("ORD").fetch(`/${rule}`, { headers: { "x-user": user, ...headers } })).status;

  /** Sends requests until one is rejected. */
  async function exhaust(user: string, rule = "api"): Promise<void> {
    for (let sent = 0; (await send(user, rule)) === 200; sent += 1) {
      expect(sent).toBeLessThan(50);
    }
  }

  async function openDashboard() {
    const state = createState();
    const { fetchApi, http } = createFrontEnds(() => getSite().startIsolate("LHR"));
    let reader: ReadableStreamDefaultReader<string>;

    async function read(own: typeof reader): Promise<void> {
      let text = "";
      for (let chunk = await own.read(); !chunk.done; chunk = await own.read()) {
        const events = (text + chunk.value).split("\n\n");
        text = events.pop() ?? "";
        for (const event of events) {
          applyMessage(state, JSON.parse(event.replace(/^data: /, "")));
        }
      }
      if (own === reader) {
        await follow();
      }
    }

    async function follow(): Promise<void> {
      const { body } = await fetchApi("/v1/live");
      reader = (body as ReadableStream).pipeThrough(new TextDecoderStream()).getReader();
      void read(reader).catch(() => undefined);
    }

    const getModel = () =>
      buildModel(state, { client: undefined, ruleFilter: undefined, past: undefined }, now());
    const getName = (key: string): string => key.replace("key=", "");
    const listRows = () => {
      const { shown, snapshot } = getModel();
      return buildTableRows(state, shown.lines, snapshot).flatMap(({ target, status }) =>
        "client" in target ? { name: getName(target.client.key), status } : [],
      );
    };

    const { regions } = await http("history?from=0");
    for (const region of REGIONS) {
      const history = createCachedHistory();
      mergeHistory(history, regions[region]);
      state.memory.set(region, history);
    }
    await follow();
    await advance(5 * SECOND);
    return {
      /** Returns the limited clients in the table, and checks that the headline and the side panel agree. */
      listLimited(): string[] {
        const names = listRows().flatMap(({ name, status }) => (/over|banned/.test(status) ? name : []));
        const { current, limited } = getModel();
        expect(current.clients).toBe(names.length);
        expect(limited.map(({ key }) => getName(key)).filter((name) => !names.includes(name))).toEqual([]);
        return names.sort();
      },
      getStatus: (user: string): string => listRows().find(({ name }) => name === user)?.status ?? "unlisted",
      /** Returns the sentence that the search and the side panel show. */
      async search(key: string, rule: string): Promise<string> {
        const [{ hash, statuses }] = (await http("find", { key, rule })).found;
        const client = { rule, hash, key };
        state.statuses.set(getClientId(client), { client, status: statuses[0], at: now() });
        const sentence = describeClientStatus(getModel(), client);
        state.statuses.clear();
        return sentence;
      },
      /** Continues with a new stream, as the page does after a deployment. */
      async reconnect(): Promise<void> {
        const previous = reader;
        await follow();
        await previous.cancel();
      },
    };
  }

  return { ...deployment, send, exhaust, openDashboard };
}
