/** The clients of a run. Each has its own IP address, sends to random members, and records what it sees. */
import type { Ban, Call, ClientHistory } from "../../cli/probe/history.ts";
import { type Clock, callLimit, type Observation, recordBan, recordCall } from "../../cli/probe/record.ts";
import { RateLimiterClient } from "../../client/index.ts";
import { drawBelow, type Random } from "../../simulation/tools/random.ts";
import { ADMIN_TOKEN, type Member } from "./member.ts";
import type { Plan } from "./plan.ts";
import { RULES, type RuleName } from "./worker.ts";

/** Longer than any pause, so that few outcomes are unknown. */
const TIMEOUT_MS = 20_000;
const BAN_SECONDS = 3_600;

export interface Behavior {
  readonly name: string;
  readonly rule: RuleName;
  /** The mean time between requests. */
  readonly intervalMs: number;
  /** Sends one request at a time, and obeys `Retry-After`. */
  readonly isPolite?: true;
  readonly isBanned?: true;
  /** Goes on after the faults until it has used its whole quota, so that a lost count shows. */
  readonly usesWholeQuota?: true;
}

export const BEHAVIORS: readonly Behavior[] = [
  { name: "over its limit", rule: "site", intervalMs: 250 },
  { name: "under its limit", rule: "site", intervalMs: 800 },
  { name: "banned", rule: "site", intervalMs: 1_000, isBanned: true },
  { name: "obeys Retry-After", rule: "login", intervalMs: 500, isPolite: true },
  { name: "banned", rule: "checkout", intervalMs: 2_000, isBanned: true },
  { name: "busy", rule: "quota", intervalMs: 200, usesWholeQuota: true },
  { name: "slow", rule: "quota", intervalMs: 2_500 },
  { name: "busy", rule: "soft-quota", intervalMs: 200, usesWholeQuota: true },
];

export interface Environment {
  readonly plan: Plan;
  readonly members: readonly Member[];
  readonly clock: Clock;
}

const connect = ({ url }: Member): RateLimiterClient =>
  new RateLimiterClient({ url: `${url}/_onecount`, token: ADMIN_TOKEN, timeoutMs: TIMEOUT_MS });

const SOURCES: Readonly<Record<string, NonNullable<Call["source"]>>> = {
  owner: "owner",
  degraded: "fallback",
};

async function requestPage({ url }: Member, rule: string, address: string): Promise<Observation> {
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const response = await fetch(`${url}/${rule}`, { headers: { "CF-Connecting-IP": address }, signal });
    await response.arrayBuffer();
    const { status, headers } = response;
    const source = SOURCES[/decision=(\w+)/.exec(headers.get("x-onecount") ?? "")?.[1] ?? ""] ?? "local";
    if (status === 200) {
      return { outcome: "allowed", source };
    }
    if (status === 429) {
      return { outcome: "rejected", source, retryAfter: Number(headers.get("Retry-After")) };
    }
    return status === 503
      ? { outcome: "unavailable", source }
      : { outcome: "unknown", error: `status ${status}` };
  } catch (error) {
    return { outcome: "unknown", error: String((error as Error).cause ?? error) };
  }
}

export class Client {
  readonly behavior: Behavior;
  readonly #address: string;
  readonly #random: Random;
  readonly #environment: Environment;
  readonly #calls: Call[] = [];
  readonly #bans: Ban[] = [];
  #recordedUsage: number | undefined;

  constructor(behavior: Behavior, address: string, random: Random, environment: Environment) {
    this.behavior = behavior;
    this.#address = address;
    this.#random = random;
    this.#environment = environment;
  }

  get history(): ClientHistory {
    const { name, rule } = this.behavior;
    return {
      name: `${rule}, ${name}`,
      guarantee: RULES[rule].guarantee,
      calls: this.#calls,
      bans: this.#bans,
      ...(this.#recordedUsage !== undefined && { recordedUsage: this.#recordedUsage }),
    };
  }

  /** Sends requests until `signal` is aborted, and resolves when all have ended. */
  async sendLoad(wait: (ms: number) => Promise<void>, signal: AbortSignal): Promise<void> {
    const { intervalMs, isPolite } = this.behavior;
    const pending: Promise<unknown>[] = [];
    while (!signal.aborted) {
      const call = this.#send();
      pending.push(call);
      const retryAfter = isPolite ? (await call)?.retryAfter : undefined;
      await wait(retryAfter ? retryAfter * 1_000 : 2 * intervalMs * this.#random());
    }
    await Promise.all(pending);
  }

  /** Sends a few requests at a time until one round is rejected, and at most twice the limit. */
  async useWholeQuota(): Promise<void> {
    const roundSize = 6;
    for (let sent = 0; sent < 2 * RULES[this.behavior.rule].guarantee.limit; sent += roundSize) {
      const calls = await Promise.all(Array.from({ length: roundSize }, () => this.#send()));
      if (calls.every((call) => call?.outcome === "rejected")) {
        return;
      }
    }
  }

  async ban(): Promise<void> {
    const member = this.#pickMember();
    if (member === undefined) {
      return;
    }
    const { clock } = this.#environment;
    this.#bans.push(await recordBan(clock, connect(member), this.behavior.rule, this.#address, BAN_SECONDS));
  }

  /** Reads the client's recorded usage, if the rule has any. Returns the reason if no complete report arrived. */
  async readUsage(): Promise<string | undefined> {
    const { rule } = this.behavior;
    if (!("usage" in RULES[rule].fields)) {
      return undefined;
    }
    const member = this.#pickMember();
    const from = new Date(Date.now() - 86_400_000).toISOString();
    const report = member && (await connect(member).usage({ rule, key: this.#address, from }));
    if (report?.kind !== "usage" || report.pending !== undefined) {
      return `${member?.isolate} responded with ${JSON.stringify(report)}`;
    }
    this.#recordedUsage = report.usage.reduce((sum, { allowed }) => sum + allowed, 0);
    return undefined;
  }

  #pickMember(): Member | undefined {
    const running = this.#environment.members.filter(({ isRunning }) => isRunning);
    return running[drawBelow(this.#random, running.length)];
  }

  /** Returns `undefined` if no member runs. */
  async #send(): Promise<Call | undefined> {
    const member = this.#pickMember();
    if (member === undefined) {
      return undefined;
    }
    const { plan, clock } = this.#environment;
    const { rule } = this.behavior;
    const call = await recordCall(clock, member.isolate, () =>
      plan.via === "api"
        ? callLimit(connect(member), rule, this.#address)
        : requestPage(member, rule, this.#address),
    );
    this.#calls.push(call);
    return call;
  }
}
