/** Asks a deployed Worker of this or an older release for its rules and its health. */
import { quote, visible } from "../../shared/quote.ts";
import type { DeploymentDetails } from "../../shared/rules/counter-identity.ts";
import type { LiveRule, SignedChange } from "../../shared/telemetry/live.ts";
import { fail } from "../cli/cli.ts";
import { exchange, type Fetch } from "../client/exchange.ts";

/** The Worker waits up to 5 s for a hub. */
const TIMEOUT_MS = 10_000;

/** The response to `GET /v1/rules?details`. */
export interface Deployed {
  readonly rules: readonly LiveRule[];
  /** `null` if the Worker did not reach its hub. Releases without temporary changes leave it out. */
  readonly changes?: readonly SignedChange[] | null;
  /** Releases without RULE_IDS leave it out. */
  readonly details?: DeploymentDetails;
}

/** Ends the command if the request fails. */
async function get(url: string, path: string, send: Fetch = fetch): Promise<unknown> {
  if (!/^https?:\/\/[^/]/.test(url))
    fail(`--url ${quote(url)}: allowed is the address of the API, such as https://example.com/_onecount`);
  // An option would show the token to every user of the machine.
  const token =
    process.env.ONECOUNT_TOKEN ||
    fail("--url needs the Worker's VIEW_TOKEN or ADMIN_TOKEN in ONECOUNT_TOKEN");
  const address = url.replace(/\/+$/, "") + path;
  const request = { fetch: send, url: address, token, timeoutMs: TIMEOUT_MS, method: "GET", body: undefined };
  const reply = await exchange(request);
  return reply.kind === "failed" ? fail(`${address}: ${visible(reply.message)}`) : reply.json;
}

export async function fetchDeployed(url: string): Promise<Deployed> {
  const deployed = ((await get(url, "/v1/rules?details")) ?? {}) as Deployed;
  if (!Array.isArray(deployed.rules))
    fail(`${url}: the answer has no rules; is this the address of the API?`);
  return deployed;
}

/** The regions whose hubs the Worker cannot reach. Every release reports them in its metrics. */
export async function fetchUnreachableHubs(url: string): Promise<readonly string[]> {
  const asJson: Fetch = async (address, init) => {
    const response = await fetch(address, init);
    const text = await response.text();
    return { status: response.status, text: async () => (response.ok ? JSON.stringify(text) : text) };
  };
  const metrics = String(await get(url, "/metrics", asJson));
  return Array.from(
    metrics.matchAll(/^onecount_hub_up\{region="(\w+)".*\} 0\b/gm),
    ([, region = ""]) => region,
  );
}
