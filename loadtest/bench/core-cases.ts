/**
 * The process in which `cores.ts` measures one core: what else a process has decided changes how fast it decides. Its
 * arguments are the core and its cases. It runs the case that a message names, and answers with the nanoseconds of a decision.
 */

import { type MeteredClient, UsageBuffer } from "../../plugins/usage/logic/usage-buffer.ts";
import type * as clientsModule from "../../shared/isolate/clients.ts";
import type * as requestModule from "../../shared/isolate/request-decider.ts";
import type * as keyModule from "../../shared/keys/key.ts";
import type * as addressModule from "../../shared/request/address.ts";
import type { KeyAndCost } from "../../shared/rules/request-key.ts";
import type * as ruleModule from "../../shared/rules/rule.ts";
import type * as setModule from "../../shared/rules/rule-set.ts";
import { after, durationMs, epochMs } from "../../shared/time.ts";
import { releasedModules } from "../tools/released.ts";
import { addressOf, CLIENTS } from "./addresses.ts";
import { processorTime } from "./cpu.ts";
import { fullNews, PASSES, readRules, SECRET, WHERE } from "./ours.ts";

const SITE = { name: "site", limit: 300, window: "1m", threshold: 20 };
const ALL = { name: "all", limit: 10_000_000, window: "1h", threshold: 1_000_000 };
/** So much later with each pass that nobody comes near a limit. */
const PAUSE = durationMs(20_000);

const FILES = ["isolate/clients", "keys/key", "request/address", "rules/rule", "rules/rule-set"];
/** The release before has these modules as today's are, but takes news with a function of its own. */
type Core = typeof clientsModule &
  typeof requestModule &
  typeof keyModule &
  typeof addressModule &
  typeof ruleModule &
  typeof setModule & { hear?(clients: object, news: object, now: number, jitter: number): void };

/** Keeps what clients use, as an isolate does. */
function meter(): requestModule.Meter {
  const book = new UsageBuffer("bench");
  return {
    count(_charged, { hi, lo, cost }, isAdmitted, now) {
      const found = book.find(hi, lo, now);
      book.add(found < 0 ? book.insert(hi, lo, { key: `${hi}.${lo}` }) : found, cost, isAdmitted);
    },
    getUser: (_charged, { hi, lo }) => ({ hi, lo, key: `${hi}.${lo}` }),
    add: (_ruleIndex, user, cost, now) => void book.addForClient(user as MeteredClient, cost, now),
  };
}

const [which, ...names] = process.argv.slice(2);
const isToday = which !== "the release before";
const modules = isToday
  ? await Promise.all([...FILES, "isolate/request-decider"].map((file) => import(`../../shared/${file}.ts`)))
  : await releasedModules(
      ...[...FILES, "isolate/request", "isolate/asks"].map((file) => `shared/${file}.ts`),
    );
const core = Object.assign({}, ...(modules ?? [])) as Core;
const second = which === "usage" ? { ...SITE, name: "used", usage: true } : ALL;
const rules = readRules([SITE, second], core.parseRules);
const hashers = rules.map((rule) => new core.KeyHasher(SECRET, rule.version));
const clients = new core.ClientStore({ ...WHERE, rules, hashers });
const requests = new core.RequestDecider(clients, { enforce: true, ...(isToday && { meter: meter() }) });
const none = core.RuleSet.empty(rules);

const keysOf = (from: number): readonly keyModule.KeyMessage[] =>
  Array.from({ length: CLIENTS }, (_, index) => new core.ClientAddress().read(addressOf(from + index)));

/** The release before calls these two methods `keyOf` and `costOf`. */
const createRequest = (
  isToday
    ? (key: keyModule.KeyMessage) => ({ getKey: () => key, getCost: () => 1 })
    : (key: keyModule.KeyMessage) => ({ keyOf: () => key, costOf: () => 1 })
) as (key: keyModule.KeyMessage) => KeyAndCost;

function decideEach(keys: readonly keyModule.KeyMessage[], set: setModule.RuleSet, now: number): void {
  for (const key of keys)
    if (requests.decide(set, createRequest(key), epochMs(now)).kind !== "decided")
      throw new Error("a request was not decided at once");
}

/** Returns the function that plays one run of a case. */
function begin(name: string): () => number {
  let [keys, next, now] = [keysOf(0), 0, epochMs(Date.now())];
  const set =
    name === "two rules" ? none.withRule(0).withRule(1) : none.withRule(name === "with usage" ? 1 : 0);
  const [isNew, isBlocked] = [name === "new clients", name === "a blocked client"];
  if (isBlocked) {
    const key = keys[0] as keyModule.KeyMessage;
    const news = fullNews((hashers[0] as keyModule.KeyHasher).hash(key), rules[0] as ruleModule.Rule);
    if (core.hear === undefined) clients.onAnnouncement(news, now, 0);
    else core.hear(clients, news, now, 0);
    keys = keys.map(() => key);
  }
  const passes = isNew ? 1 : PASSES;
  return () => {
    if (isNew) keys = keysOf(CLIENTS * next++);
    const start = processorTime();
    for (let pass = 0; pass < passes; pass++) {
      if (!isBlocked) now = after(now, PAUSE);
      decideEach(keys, set, now);
    }
    return (processorTime() - start) / (passes * CLIENTS);
  };
}

const runs = new Map(names.map((name) => [name, begin(name)]));
process.on("message", (name) => process.send?.(runs.get(String(name))?.()));
