/**
 * Finds the IP address behind the hash of a counter such as Better Auth's, whose key is an address and a path. The hubs
 * know the hash of that address while the counter rejects requests.
 */
import { WHOLE_SITE } from "../../../shared/rules/lists/site-bans.ts";
import { listRuleCalls } from "../../../worker/operations/bans/site-commands.ts";
import type { Scope } from "../../../worker/operations/call.ts";
import { command } from "../../../worker/operations/commands/client-commands.ts";
import type {
  ClientCall,
  ClientCommand,
  ClientOutcome,
} from "../../../worker/operations/commands/command-results.ts";
import type { HubsApi } from "../hubs-api.ts";

const UNKNOWN_ADDRESS =
  "if this counter's IP address was banned, that ban is listed as hash=…. Pass that key or the address";

/** Only calls from code can count by a key that contains an IP address. */
const isForCalls = ({ rules }: Scope, { rule }: ClientCall): boolean =>
  rules.listByName(rule).every((handle) => handle.rule.match.paths.length === 0 && !handle.countsAddresses);

/** Returns the key of a site-wide ban of the counter's IP address. */
async function fetchSiteKey(scope: Scope, hubs: HubsApi, call: ClientCall): Promise<string | undefined> {
  const rules = scope.rules.listCounters(call.rule).map(({ rule }) => rule);
  await hubs.collectReports();
  const views = await hubs.fetchClaims(rules).catch(() => []);
  return views.find(({ key }) => key === call.key)?.siteKey;
}

const addWarning = (outcome: ClientOutcome, warning: string): ClientOutcome => ({
  ...outcome,
  warning: outcome.warning ? `${outcome.warning}. Also, ${warning}` : warning,
});

/** Like `command`, but a site-wide command for such a counter applies to its IP address. */
export async function commandByAddress(
  scope: Scope,
  hubs: HubsApi,
  call: ClientCall,
  order: ClientCommand,
): Promise<ClientOutcome> {
  if (call.rule !== WHOLE_SITE) {
    const outcome = await command(scope, call, order);
    const isBanByHash = order.kind === "block" && call.key === outcome.hash && isForCalls(scope, call);
    return isBanByHash && (await fetchSiteKey(scope, hubs, call))
      ? addWarning(
          outcome,
          `the ban covers only this counter, such as one path. To ban its IP address, ban ${call.rule}:${call.key} on the whole site`,
        )
      : outcome;
  }
  const [counter] = listRuleCalls(scope, call.key);
  if (!counter?.byHash || !isForCalls(scope, counter)) {
    return command(scope, call, order);
  }
  const key = await fetchSiteKey(scope, hubs, counter);
  const outcome = await command(scope, { ...call, key: key ?? call.key }, order);
  const isMissed = key === undefined && outcome.result.success && !outcome.found && order.kind !== "block";
  return isMissed ? addWarning(outcome, UNKNOWN_ADDRESS) : outcome;
}
