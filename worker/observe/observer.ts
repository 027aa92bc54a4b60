/**
 * Observes decisions and changes none: writes log lines and data points, and remembers denied clients for the hub. A request that is
 * admitted by credit spends a few nanoseconds here.
 */

import { type Env, isOn } from "../../coordinator/env.ts";
import type { Clients } from "../../shared/isolate/clients.ts";
import type { Decision, Quota } from "../../shared/isolate/decision.ts";
import { maskKey } from "../../shared/keys/display.ts";
import type { KeyHash } from "../../shared/protocol/policy.ts";
import type { Countable } from "../../shared/rules/requested.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { Degraded } from "../../shared/telemetry/degraded.ts";
import { ABOUT_MAX, type About, Denials, OTHER_RULES_MAX } from "../../shared/telemetry/denials.ts";
import { Points } from "../../shared/telemetry/points.ts";
import type { Situation } from "../../shared/telemetry/report.ts";
import { nameIn, Roster } from "../../shared/telemetry/roster.ts";
import { between, type EpochMs } from "../../shared/time.ts";
import { writeLog } from "../log.ts";

/** The most characters of a platform's error in the log, which is billed by volume. */
const ERROR_MAX = 200;

/** A denied client counts as a regular one if it was admitted for half a window, within these bounds in ms. A flood is denied sooner. */
const REGULAR_MIN = 10_000;
const REGULAR_MAX = 600_000;

export class Observer {
  readonly #clients: Clients;
  readonly #degraded = new Degraded();
  readonly #analytics: AnalyticsEngineDataset | undefined;
  readonly #points = new Points();
  readonly #denials = new Denials();
  readonly #roster = new Roster();
  readonly #isTold: boolean;
  readonly #labelOf: (charged: Countable, ruleIndex: number) => string | null;

  /** @param labelOf what people are shown of a key; `null` where only hashes are */
  constructor(
    clients: Clients,
    env: Pick<Env, "ANALYTICS" | "DENIED_DETAILS">,
    labelOf: (charged: Countable, ruleIndex: number) => string | null,
  ) {
    this.#clients = clients;
    this.#analytics = env.ANALYTICS;
    this.#isTold = isOn(env.DENIED_DETAILS, false);
    this.#labelOf = labelOf;
  }

  /** Notes the decision of a request. */
  decided({ rule, how, admitted, cause, retryAt, quotas }: Decision, charged: Countable, now: EpochMs): void {
    const ruleIndex = admitted ? -1 : this.#clients.rules.indexOf(rule);
    if (!admitted) this.#deny(ruleIndex, charged, retryAt, quotas, now);
    if (!admitted && this.#analytics !== undefined) this.#denied(rule, ruleIndex, how, charged, now);
    if (how === "degraded" || this.#degraded.isOn)
      this.#spells(this.#clients.rules.indexOf(rule), how, charged, now, cause);
  }

  /** Forgets the denials of a client that was let in by hand. */
  letIn(hash: KeyHash, now: EpochMs): void {
    this.#denials.letIn(hash);
    this.#roster.move(hash, now, now);
  }

  /** Returns denied clients and rules with unreachable owners, for a report. @param since the hub knows everything before */
  told(since: EpochMs, now: EpochMs): Pick<Situation, "denied" | "roster" | "adrift"> {
    const denied = this.#denials.read(now);
    const roster = this.#roster.tell(since, now);
    const adrift = this.#degraded.adrift(now);
    const versionOf = (ruleIndex: number): string => this.#clients.rules[ruleIndex]?.version ?? "";
    return {
      ...(denied.length > 0 && { denied: [...denied] }),
      ...(roster.hashes.length > 0 && { roster }),
      ...(adrift.length > 0 && { adrift: adrift.map(([index, since]) => [versionOf(index), since]) }),
    };
  }

  #deny(
    ruleIndex: number,
    charged: Countable,
    retryAt: EpochMs,
    quotas: readonly Quota[],
    now: EpochMs,
  ): void {
    const { rules, hashers } = this.#clients;
    const [rule, hasher] = [rules[ruleIndex], hashers[ruleIndex]];
    if (rule === undefined || hasher === undefined) return;
    hasher.tag(charged.keyOf(ruleIndex));
    const who = () => {
      const others = rules.flatMap((other, index): [string, KeyHash][] =>
        // A caller names a key under one rule only.
        charged.traits !== undefined &&
        other.version !== rule.version &&
        !other.sharesId &&
        other.key.join("&") === rule.key.join("&")
          ? [[other.version, hashers[index]?.hash(charged.keyOf(index)) ?? ""]]
          : [],
      );
      const hash = hasher.hash(charged.keyOf(ruleIndex));
      const label = this.#labelOf(charged, ruleIndex);
      return { rule: rule.version, hash, label, others: others.slice(0, OTHER_RULES_MAX) };
    };
    const about = () => (this.#isTold ? aboutOf(charged) : undefined);
    const limit = quotas.find((quota) => quota.rule === rule)?.limit;
    const isOwnLimit = rule.sharesId === true || limit !== this.#clients.allowances[ruleIndex]?.limit;
    this.#denials.note(hasher, now, who, about, isOwnLimit ? limit : undefined);
    this.#roster.note(hasher, retryAt, now, () => {
      const { hash, label, others } = who();
      const { path = "", agent = "", country = "" } = about() ?? {};
      const slot = this.#clients.table.lookup(hasher.hi, hasher.lo);
      const client = slot < 0 ? undefined : this.#clients.at(slot);
      const admittedMs = between(client?.credit.firstAt(now) ?? now, now);
      const long = Math.max(REGULAR_MIN, Math.min(rule.window / 2, REGULAR_MAX));
      return {
        // The lowest of all rules, so that each rule has the same.
        id: Math.min(...[hash, ...others.map(([, own]) => own)].map(nameIn)),
        hash,
        texts: [rule.version, path, agent, label?.startsWith("ip=") ? maskKey(label) : "", country],
        regular: Number(admittedMs >= long),
      };
    });
  }

  #denied(rule: Rule, ruleIndex: number, how: Decision["how"], charged: Countable, now: EpochMs): void {
    const key = () => this.#hashOf(ruleIndex, charged);
    const { pop } = this.#clients;
    const cost = charged.costOf(ruleIndex);
    const point = this.#points.of({ event: "denial", rule: rule.name, pop, how, cost, key }, now);
    try {
      if (point !== undefined) this.#analytics?.writeDataPoint(point);
    } catch {
      // A data point that is lost must not change the decision.
    }
  }

  #spells(
    index: number,
    how: Decision["how"],
    charged: Countable,
    now: EpochMs,
    cause: Decision["cause"],
  ): void {
    for (const change of this.#degraded.decided(index, how, now, cause)) {
      const { kind, ruleIndex } = change;
      writeLog("warn", () => ({
        event: `degraded-${kind}`,
        rule: this.#clients.rules[ruleIndex]?.name ?? "",
        pop: this.#clients.pop,
        // The spell that ended may be of another rule than the request.
        ...(ruleIndex === index && { key: this.#hashOf(ruleIndex, charged) }),
        ...(change.kind === "end"
          ? { decisions: change.decisions }
          : { cause, error: this.#errorOf(ruleIndex, charged) }),
      }));
    }
  }

  /** The platform's error of the last failed call to the client's owner. */
  #errorOf(ruleIndex: number, charged: Countable): string | undefined {
    const { hashers, table } = this.#clients;
    const hasher = hashers[ruleIndex];
    hasher?.tag(charged.keyOf(ruleIndex));
    const slot = hasher === undefined ? -1 : table.lookup(hasher.hi, hasher.lo);
    return slot < 0 ? undefined : this.#clients.at(slot)?.sender.error?.slice(0, ERROR_MAX);
  }

  #hashOf(ruleIndex: number, charged: Countable): KeyHash {
    return this.#clients.hashers[ruleIndex]?.hash(charged.keyOf(ruleIndex)) ?? "";
  }
}

/** Describes a request without its query, which may hold secrets. Returns `undefined` for a key that a caller named. */
function aboutOf({ traits }: Countable): About | undefined {
  if (traits === undefined) return undefined;
  // A substring would keep the whole text in memory; a joined text does not.
  const cut = (text: string): string =>
    text.length <= ABOUT_MAX ? text : [...text.slice(0, ABOUT_MAX)].join("");
  const { method, pathname, country = "" } = traits;
  return { path: cut(`${method} ${pathname}`), country, agent: cut(traits.header("user-agent") ?? "") };
}
