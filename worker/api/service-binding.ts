/**
 * The limiter as a service: another Worker binds it (`[[services]]`, entrypoint = "RateLimiter") and calls it. A
 * binding is permission enough for everything; the HTTP API asks for a token instead.
 */
import { WorkerEntrypoint } from "cloudflare:workers";
import type { Env } from "../../coordinator/env.ts";
import { epochMs } from "../../shared/time.ts";
import { deployed } from "../config.ts";
import type { AccountState, Claim, LimitDecision, RuleSummary, SettlementResult } from "./answers.ts";
import { ByName } from "./by-name.ts";
import { logged, type ManualChange, told } from "./change-log.ts";
import {
  BadRequest,
  type LimitRequest,
  type LimitTogether,
  type Settlement,
  type TurnRequest,
  type UsageRecord,
} from "./limit-request.ts";
import type { UsageReport } from "./usage.ts";

/** Every call throws an error that says what was wrong when it cannot be done; none of them is ever an admission. */
export class RateLimiter extends WorkerEntrypoint<Env> {
  /** Counts a request of a key under a rule, and decides it; or one under several rules, all or nothing. */
  async limit(request: LimitRequest | LimitTogether): Promise<LimitDecision> {
    return (await this.#byName()).requests.limit(request);
  }

  /** Waits until it is this caller's turn, and holds the cost until `settle`. */
  async acquire(request: TurnRequest): Promise<LimitDecision> {
    return (await this.#byName()).requests.acquire(request);
  }

  /** Settles a request that holds its cost: it may have cost more or less. A second call changes nothing. */
  async settle(settlement: Settlement): Promise<SettlementResult> {
    return (await this.#byName()).requests.settle(settlement);
  }

  /** Says what `limit` would, and charges nothing. */
  async peek(request: LimitRequest | LimitTogether): Promise<LimitDecision> {
    return (await this.#byName()).requests.peek(request);
  }

  /** Looks at a key as its owner knows it. */
  async inspect(rule: string, key: string): Promise<readonly AccountState[]> {
    return (await this.#byName()).accounts.inspect(rule, key);
  }

  /** Begins the count of a key anew, and ends its block. */
  reset(rule: string, key: string): Promise<readonly AccountState[]> {
    return this.#admin({ what: "reset" }, rule, key, ({ accounts }) => accounts.reset(rule, key));
  }

  /** Bars a key for so many seconds. */
  block(rule: string, key: string, seconds: number): Promise<readonly AccountState[]> {
    const block = { seconds };
    return this.#admin({ what: "block", ...told(block) }, rule, key, ({ accounts }) =>
      accounts.block(rule, key, block),
    );
  }

  /** Lets a key in again, whatever kept it out, and begins its count anew. */
  unblock(rule: string, key: string): Promise<readonly AccountState[]> {
    return this.#admin({ what: "unblock" }, rule, key, ({ accounts }) => accounts.unblock(rule, key));
  }

  /** Gives a key a limit of its own for so many seconds; `null` takes it back. */
  override(
    rule: string,
    key: string,
    to: { readonly limit: number; readonly seconds: number } | null,
  ): Promise<readonly AccountState[]> {
    const limit = to === null ? { limit: null } : told(to);
    return this.#admin({ what: "override", ...limit }, rule, key, ({ accounts }) =>
      accounts.override(rule, key, to),
    );
  }

  /** Keys that owners count for everyone. */
  async claims(rule?: string): Promise<readonly Claim[]> {
    return (await this.#byName()).claims(rule);
  }

  /** Adds what a client used elsewhere, under a rule that keeps usage. Nothing is limited by it. */
  async record(record: UsageRecord): Promise<void> {
    (await this.#byName()).record(record);
  }

  /** Tells how much clients used: this month by the day, unless told otherwise. */
  async usage(asked: {
    readonly rule: string;
    readonly key?: string | undefined;
    readonly from?: string | undefined;
    readonly to?: string | undefined;
    readonly by?: UsageReport["by"] | undefined;
  }): Promise<UsageReport> {
    const { rule, key, ...query } = { ...asked };
    return (await this.#byName()).usage(rule, key, query);
  }

  async rules(): Promise<readonly RuleSummary[]> {
    return (await this.#byName()).rules.summaries();
  }

  async #admin(
    change: Omit<ManualChange, "by" | "rule" | "key">,
    rule: string,
    key: string,
    act: (byName: ByName) => Promise<readonly AccountState[]>,
  ): Promise<readonly AccountState[]> {
    const byName = await this.#byName();
    return logged(
      () => ({ by: "service-binding", ...change, rule, key: byName.accounts.hashOf(rule, key) }),
      () => act(byName),
      (done, shown) => byName.hubs.tell(done, shown),
    );
  }

  async #byName(): Promise<ByName> {
    const config = await deployed.for(this.env);
    if (!config.ok) throw new BadRequest(`the limiter is not configured: ${config.problems.join("; ")}`);
    const background = config.backgroundOf(this.ctx);
    config.limiter.listen(undefined, epochMs(Date.now()), background);
    return new ByName(config.limiter, { ...this.env, ...config.objects }, background, config.limiter.region);
  }
}
