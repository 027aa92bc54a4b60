/** Compares the proxy Worker that has the maximum number of banned networks or site-wide bans with one that has none. */
import { fail } from "../../cli/terminal/run.ts";
import { RateLimiterClient } from "../../client/index.ts";
import { NETWORK_BANS_MAX } from "../../shared/protocol/network-bans.ts";
import { type Context, createOutcome, fixed, type Outcome, percent, range, tabulate } from "./benchmark.ts";
import type { HttpClient } from "./http-client.ts";
import type { Scope } from "./scope.ts";
import { createProxyService, SOURCE, serve } from "./servers.ts";
import { Comparison, type RelativeResult, SERVER_COLUMNS } from "./throughput-comparison.ts";
import { type Scenario, SITE_BANS } from "./throughput-scenarios.ts";

const ADMIN_TOKEN = "the-admin-token-of-a-benchmark";

/** The networks lie between the scenario's clients, and contain none of them. */
const getNetwork = (index: number): string =>
  index % 5 === 4
    ? `2001:db8:${(4 * index).toString(16)}::/63`
    : `${1 + (index % 223)}.${Math.floor(index / 223)}.0.0/30`;

/** Every second site-wide ban is that of an address, which is hashed. */
const getEntry = (scenario: Scenario, index: number): { readonly rule: string; readonly key: string } =>
  scenario === SITE_BANS
    ? { rule: "*", key: index % 2 === 0 ? getNetwork(index) : (getNetwork(index).split("/")[0] as string) }
    : { rule: "site", key: getNetwork(index) };

export async function compareNetworks(scope: Scope, scenario: Scenario, context: Context): Promise<Outcome> {
  const { name, text, path } = scenario;
  // All nine hubs share one process, and their copies of the list do not fit into the small heap.
  const start = (source = SOURCE) =>
    serve(scope, [createProxyService(source, { ...scenario.vars, ADMIN_TOKEN })], {
      hasDefaultHeap: true,
    });
  const comparison = new Comparison(scope);
  // Both Workers run the import, so that they differ only in its result. The second one's entries have ended.
  const add = async (label: string, until: string, expected: number): Promise<HttpClient> => {
    const server = await start();
    const client = server.clients[0] as HttpClient;
    const api = new RateLimiterClient({
      url: `${client.url}/_onecount`,
      token: ADMIN_TOKEN,
      timeoutMs: 60_000,
    });
    const blocks = Array.from({ length: NETWORK_BANS_MAX }, (_, index) => ({
      ...getEntry(scenario, index),
      until,
    }));
    const result = await api.importEntries({ blocks });
    if (result.kind === "failed" || result.imported !== expected) {
      fail(`${text}: ${JSON.stringify(result)}`);
    }
    await comparison.add(label, scenario, server);
    return client;
  };
  const client = await add(text, "forever", NETWORK_BANS_MAX);
  await add("no bans", "2020-01-01T00:00:00Z", 0);
  if (context.beside) {
    await comparison.add(`${context.beside.name}, no bans`, scenario, await start(context.beside.source));
  }
  const { onecount, others } = await comparison.measure(context);
  if ((await client.get(path, "1.0.0.1")).status !== 429) {
    fail(`${text}: a banned client was allowed`);
  }
  const { result: without, ratio, spread, noise } = others[0] as RelativeResult;
  const title = `${text}: ${fixed(ratio)} of the throughput without them (${range(spread, fixed)}), noise ${percent(noise)}`;
  return createOutcome(
    [`${title}\n${tabulate([onecount, ...others.map(({ result }) => result)], SERVER_COLUMNS)}`],
    { name, text, without, with: onecount, ratio, spread, noise },
    [
      {
        text: `${text}: as fast as without them, within the noise`,
        actual: ratio,
        met: ratio * (1 + noise) >= 1,
      },
    ],
  );
}
