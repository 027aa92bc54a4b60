/**
 * Changes a rule for everybody, for a time (`shared/protocol/change.ts`).
 *
 *    read the nearest hub ──▶ somebody else's change stands, or many would be denied? ──▶ 409, until the caller confirms
 *                        └──▶ write to all hubs, which tell their isolates ──▶ the log
 *
 * No object is in charge, so a change can be made while some are out of reach. Of two that cross, the later one holds at every hub.
 */
import type { Env } from "../../coordinator/env.ts";
import { REGIONS, type Region } from "../../shared/places/region.ts";
import { following, newest } from "../../shared/protocol/change.ts";
import { withLimit } from "../../shared/protocol/limit.ts";
import { quote } from "../../shared/quote.ts";
import { isCountable } from "../../shared/rules/capacity.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { getVariantId } from "../../shared/rules/variant-id.ts";
import type { SignedChange } from "../../shared/telemetry/live.ts";
import { durationMs, epochMs, formatDuration } from "../../shared/time.ts";
import { write } from "./change-log.ts";
import { inTime } from "./command.ts";
import { BadRequest, readChange, Unavailable } from "./limit-request.ts";
import type { ApiCall } from "./routes.ts";

/** A change that puts so many clients at their limit at once has to be confirmed. */
export const MANY_CLIENTS = 10;

type Hub = ReturnType<Env["REGION_HUB"]["getByName"]>;

/** `undefined` if the hub is out of reach, or of a release that lacks the call. */
const ask = <T>(env: Env, region: Region, call: (hub: Hub) => Promise<T>): Promise<T | undefined> =>
  inTime(region, () => call(env.REGION_HUB.getByName(region, { locationHint: region }))).catch(
    () => undefined,
  );

/** Gives a hub these changes. Returns all that it keeps. */
const exchange = (env: Env, region: Region, changes: readonly SignedChange[] = []) =>
  ask<readonly SignedChange[]>(env, region, (hub) => hub.ruleChanges(changes));

const isInForce = ({ until }: SignedChange): boolean => until > Date.now();

/** The changes in force of this Worker's rules, as its own hub knows them; `null` if that is out of reach. */
export const changesInForce = async ({
  env,
  region,
  byName,
}: ApiCall): Promise<readonly SignedChange[] | null> =>
  (await exchange(env, region))?.filter((one) => isInForce(one) && byName.rules.hasTarget(one)) ?? null;

export async function changeRule(name: string, input: unknown, call: ApiCall): Promise<unknown> {
  const { env, region, byName, by } = call;
  const { seconds, plan, confirm, block_for: blockForMs, ...said } = readChange(input);
  const change = { by, rule: name, ...said, ...(blockForMs && { blockForMs }) };
  const rules = byName.rules
    .named(name)
    .flatMap(({ rule }) => (!plan || rule.plan?.name === plan ? rule : []));
  if (rules.length === 0)
    throw new BadRequest(`a change, "plan": found ${quote(plan)}; the rule has no such plan`);
  for (const rule of rules) refuseUnfit(rule, change);
  const everywhere = (changes?: readonly SignedChange[]) =>
    Promise.all(REGIONS.map((one) => exchange(env, one, changes)));
  const ofRules = (kept: readonly (readonly SignedChange[] | undefined)[]): readonly SignedChange[] =>
    newest(kept.flatMap((one) => one ?? [])).filter((one) =>
      rules.some((rule) => getVariantId(rule) === one.ruleVersion),
    );

  const nearest = await exchange(env, region);
  const known = ofRules(nearest ? [nearest] : await everywhere());
  const replaced = known.filter(isInForce);
  const lastId = Math.max(0, ...known.map(({ id }) => id));
  if (confirm !== true && confirm !== lastId) {
    const other = replaced.find(({ who, by }) => !who || who !== change.who || by !== change.by);
    const clients = await deniedBy(change, env, rules, replaced);
    const detail = [
      other &&
        `${other.who ?? other.by} has changed this rule until ${new Date(other.until).toISOString()}; `,
      clients >= MANY_CLIENTS ? `at least ${clients} clients would be denied at once; ` : "",
    ].join("");
    if (detail !== "")
      return Response.json(
        {
          status: 409,
          detail: `${detail}to go on, add "confirm": ${lastId}`,
          clients,
          changes: replaced,
          confirm: lastId,
        },
        { status: 409, headers: { "Content-Type": "application/problem+json" } },
      );
  }

  const times = following(known, durationMs(1_000 * seconds), epochMs(Date.now()), Math.random());
  const kept = await everywhere(
    rules.map((rule) => ({ ...change, ...times, plan: rule.plan?.name, ruleVersion: getVariantId(rule) })),
  );
  const silent = REGIONS.filter((_, index) => !kept[index]).join(", ");
  write({ ...change, what: "change", plan, seconds }, silent ? "unknown" : "done");
  if (silent)
    throw new Unavailable(`the change may not hold in ${silent}, as no hub answered there; repeat it`);
  return { changes: ofRules(kept).filter(isInForce), replaced };
}

type ChangedFields = Pick<SignedChange, "limit" | "blockForMs" | "mode">;

function refuseUnfit(rule: Rule, { limit, blockForMs }: ChangedFields): void {
  const { window, calendar, blockFor } = rule;
  if (limit && !isCountable(Math.max(limit, withLimit(rule, limit).burst), window, calendar))
    throw new BadRequest(
      `a change, "limit": found ${limit}; that is too much to count in ${formatDuration(window)}`,
    );
  if (blockFor && blockForMs && blockForMs < blockFor)
    throw new BadRequest(`a change, "block_for": allowed is ${formatDuration(blockFor)} or more`);
}

/** A rule that denies nobody has no limit at all. */
const limitOf = (rule: Rule, change?: ChangedFields): number =>
  (change?.mode ?? rule.mode) === "enforce" ? (change?.limit ?? rule.limit) : Number.POSITIVE_INFINITY;

/**
 * How many clients have used up the limit of a stricter change within the last window. Each isolate tells only of its busiest clients,
 * so there may be more.
 */
async function deniedBy(
  change: ChangedFields,
  env: Env,
  rules: readonly Rule[],
  replaced: readonly SignedChange[],
): Promise<number> {
  const limits = new Map<string, number>();
  for (const rule of rules) {
    const before = replaced.find(({ ruleVersion }) => ruleVersion === getVariantId(rule));
    const limit = limitOf(rule, change);
    if (change.blockForMs || limit < limitOf(rule, before)) limits.set(rule.version, limit);
  }
  if (limits.size === 0) return 0;
  const left = new Map<string, number>();
  for (const busiest of await Promise.all(REGIONS.map((region) => ask(env, region, (hub) => hub.busiest()))))
    for (const { rule, tag, used } of busiest ?? [])
      left.set(rule + tag, (left.get(rule + tag) ?? limits.get(rule) ?? Number.POSITIVE_INFINITY) - used);
  return [...left.values()].filter((cost) => cost <= 0).length;
}
