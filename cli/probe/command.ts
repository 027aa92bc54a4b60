/** `check --url URL --probe RULE`: tests a deployed rule from outside, with keys that no client has. */
import { quote } from "../../shared/quote.ts";
import { failCall, print, sendToApi } from "../remote/connection.ts";
import type { DeployedRules } from "../remote/deployed.ts";
import { formatCount } from "../terminal/columns.ts";
import { fail } from "../terminal/run.ts";
import { countRequests, createPlan, needsOverride, type Plan } from "./plan.ts";
import { createReport, formatReport } from "./report.ts";
import { countOtherCalls, Probe } from "./run.ts";

const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
const TOKEN_HINT = "--probe needs the Worker's ADMIN_TOKEN in ONECOUNT_TOKEN";

/** Ends the command if the call fails. The API would advise the holder of COUNT_TOKEN to use VIEW_TOKEN. */
async function fetchRules(url: string): Promise<DeployedRules> {
  const response = await sendToApi({ url }, "/v1/rules?details");
  if (response.kind === "failed") {
    return response.message.startsWith("status 403: COUNT_TOKEN")
      ? fail(TOKEN_HINT)
      : failCall({ url }, response);
  }
  const deployed = (response.json ?? {}) as DeployedRules;
  return Array.isArray(deployed.rules) && deployed.details !== undefined
    ? deployed
    : fail("the response has no rules. Is this the URL of the API?");
}

/** Ends the command unless all URLs have the same rule. */
async function fetchPlan(urls: readonly string[], name: string): Promise<Plan> {
  const plans: Plan[] = [];
  for (const url of urls) {
    plans.push(createPlan(name, await fetchRules(url)));
  }
  if (new Set(plans.map(({ rule }) => JSON.stringify(rule))).size > 1) {
    fail(`--probe ${quote(name)}: the rule differs between the URLs. All URLs must belong to one deployment`);
  }
  return plans[0] as Plan;
}

function formatNotice(plan: Plan, urls: number): string {
  const writes = [
    "counters",
    ...(needsOverride(plan) ? ["an override"] : []),
    ...(plan.rule.usage ? ["usage records"] : []),
  ];
  return `The probe sends ${formatCount(countRequests(plan), "request")} under the rule ${quote(plan.rule.name)}, and makes at most ${countOtherCalls(plan, urls)} other API calls.
It writes ${writes.join(", ")} and a ban for four keys that begin with ${plan.prefix}, and then erases them.
Its calls stay in your metrics and logs. If the rule has warn_at or warn_remaining, you get quota warnings for these keys.
`;
}

/** Returns the exit code. Call it only inside `runCli`. */
export async function probeRule(urls: readonly string[], name: string, json: boolean): Promise<number> {
  const token = process.env.ONECOUNT_TOKEN?.trim() || fail(TOKEN_HINT);
  const plan = await fetchPlan(urls, name);
  const interruption = new AbortController();
  const probe = new Probe(plan, urls, token, interruption.signal);
  if (!(await probe.hasUnitCost())) {
    fail(`--probe ${quote(name)}: the rule's cost is above 1. Choose a rule that counts requests`);
  }
  // One Ctrl-C can arrive twice, from the terminal and from npx. A second signal must not end the erasure.
  const interrupt = (): void => {
    if (!interruption.signal.aborted) {
      console.error("Stopping. The probe erases its keys first.");
    }
    interruption.abort();
  };
  for (const signal of SIGNALS) {
    process.on(signal, interrupt);
  }
  console.error(formatNotice(plan, urls.length));
  let remaining: readonly string[] = [];
  // The report is printed after the erasure, because a closed pipe ends the process.
  const recording = await probe.run().finally(async () => {
    remaining = await probe.erase();
    for (const signal of SIGNALS) {
      process.off(signal, interrupt);
    }
  });
  const report = interruption.signal.aborted ? undefined : createReport(plan, urls.length, recording);
  if (report !== undefined) {
    print({ json }, report, () => formatReport(report));
  }
  if (remaining.length > 0) {
    console.error(
      `onecount: could not erase ${remaining.join(", ")}. Pass the rule and each key to POST /v1/forget`,
    );
  }
  return report?.ok === true && remaining.length === 0 ? 0 : 1;
}
