/** A client of the limiter's HTTP API, for services that do not run as Workers: Node 18 and newer, or whatever has `fetch`. */
import { outcomeOf, outcomesOf, settledOf, turnOf, usageOf } from "./answers.ts";
import { exchange, type Fetch } from "./exchange.ts";
import type { Denied, Done, Failed, Outcome, Settled, Turn, Usage } from "./outcome.ts";

export type { Fetch } from "./exchange.ts";
export {
  type Admitted,
  admittedOr,
  type Denied,
  type Done,
  type Failed,
  type Outcome,
  type Quota,
  type Reason,
  type Settled,
  type Turn,
  type Usage,
  type Used,
} from "./outcome.ts";

export interface ClientOptions {
  /** Where the API is: `https://limiter.example.com/_onecount`. */
  readonly url: string;
  /** The Worker's ADMIN_TOKEN. */
  readonly token: string;
  /** How long to wait for a whole answer, in milliseconds; 500 unless given. `peek`, `reset` and `unblock` get 500 more. */
  readonly timeoutMs?: number | undefined;
  /** Instead of the platform's `fetch`. */
  readonly fetch?: Fetch | undefined;
}

export interface LimitRequest {
  /** The name of a rule. */
  readonly rule: string;
  /** What is counted by, such as an address or the id of a user. */
  readonly key: string;
  /** How many requests it counts as; 1 unless given. Below 0, `limit` gives back so much of what was counted before. */
  readonly cost?: number | undefined;
  /** Of a rule with plans: the one that is meant. */
  readonly plan?: string | undefined;
  /** Holds the cost for so many milliseconds, up to an hour, until `settle` says what it was. */
  readonly holdMs?: number | undefined;
  /** If `limit` denies it, what is left is used up, though it was too little. Not together with other rules, nor with `holdMs`. */
  readonly drain?: boolean | undefined;
}

export interface TurnRequest extends LimitRequest {
  /** How long to wait, in milliseconds, up to a quarter of an hour; not at all unless given. */
  readonly waitMs?: number | undefined;
  /** Of an outcome that was denied: goes on waiting in the same place. */
  readonly ticket?: string | undefined;
}

/** A request that is counted under several rules, each named once: all of them admit it, or none counts it. */
export interface LimitTogether {
  readonly all: readonly LimitRequest[];
}

export interface UsageRequest {
  readonly rule: string;
  /** One client's; all unless given. */
  readonly key?: string | undefined;
  /** Times such as `2026-12-01`; `to` is the first moment that is not meant. */
  readonly from?: string | undefined;
  readonly to?: string | undefined;
  readonly by?: "hour" | "day" | "month" | undefined;
}

/** A change of a rule for all its clients. It replaces the one before. */
export interface RuleChange {
  /** For how long, up to 30 days. 0, without `limit`, `blockFor` and `mode`, ends the change that stands. */
  readonly seconds: number;
  readonly limit?: number | undefined;
  /** A longer block than the rule's, such as `"10m"`. */
  readonly blockFor?: string | undefined;
  /** `shadow` counts and denies nobody; `off` does not even count. */
  readonly mode?: "shadow" | "off" | undefined;
  /** Of a rule with plans: the one that is meant; all unless given. */
  readonly plan?: string | undefined;
  /** Your name, for the log and for colleagues. */
  readonly who?: string | undefined;
  /** Goes on after the failure `unconfirmed`: the number in its message, or `true` whatever the reasons are. */
  readonly confirm?: boolean | number | undefined;
}

/** A change calls hubs up to four times, and waits up to 5 s each time. */
const CHANGE_MS = 20_000;

/** Two collectors may have to read through a year. */
const USAGE_MS = 10_000;

/** Milliseconds: a first request to an owner far away takes less, and a person does not yet wait. */
const TIMEOUT_MS = 500;
/** Whoever looks at a count, or lets a key in, waits until all isolates have told what they admitted, or heard of it. */
const SURVEY_MS = 500;

/**
 * No method rejects for what the network or the limiter does: every outcome is a value, and a failure is no decision.
 *
 * The client never retries. After a failure, repeating `limit`, `record`, or `acquire` without a `ticket` can apply the call twice.
 */
export class RateLimiterClient {
  readonly #base: string;
  readonly #token: string;
  readonly #timeoutMs: number;
  readonly #fetch: Fetch;

  /** Throws a TypeError when the URL or the timeout cannot be one. */
  constructor({ url, token, timeoutMs = TIMEOUT_MS, fetch }: ClientOptions) {
    const { protocol, origin, pathname } = new URL(url);
    if (protocol !== "https:" && protocol !== "http:") throw new TypeError(`url: not http or https: ${url}`);
    if (!(timeoutMs > 0 && Number.isFinite(timeoutMs)))
      throw new TypeError(`timeoutMs: not a time: ${timeoutMs}`);
    this.#base = origin + pathname.replace(/\/+$/, "");
    this.#token = token;
    this.#timeoutMs = timeoutMs;
    // Called as a method of something else it would throw in some platforms.
    this.#fetch = fetch ?? ((target, init) => globalThis.fetch(target, init));
  }

  /** Counts a request and decides it: under one rule, or under several, all or nothing. */
  async limit(request: LimitRequest | LimitTogether): Promise<Outcome> {
    // What isolates have not told is asked for first.
    const isSurvey = !hasSeveralRules(request) && (request.drain === true || (request.cost ?? 1) < 0);
    return this.#decide("/v1/limit", request, isSurvey ? SURVEY_MS : 0);
  }

  /** Waits until it is this caller's turn, first come first served, and holds the cost until `settle`, or for `holdMs`. */
  async acquire(request: TurnRequest): Promise<Turn | Denied | Failed> {
    const { waitMs = 0, ticket } = request;
    const answer = await this.#send("/v1/acquire", { ...askedOne(request), waitMs, ticket }, waitMs);
    return answer.kind === "failed" ? answer : turnOf(answer.json);
  }

  /**
   * Says what a request has cost that was held, more or less; left out, all of it. Said again it changes nothing, so repeat it when it
   * fails.
   */
  async settle(receipt: string, cost?: number): Promise<Settled> {
    const answer = await this.#send("/v1/settle", { receipt, cost });
    return answer.kind === "failed" ? answer : settledOf(answer.json);
  }

  /** What clients used under a rule that keeps it: this month by the day, unless told otherwise. */
  async usage(asked: UsageRequest): Promise<Usage> {
    const answer = await this.#send("/v1/usage", asked, USAGE_MS);
    return answer.kind === "failed" ? answer : usageOf(answer.json);
  }

  /** Adds what a client used elsewhere. Nothing is limited by it. */
  async record(rule: string, key: string, amount: number): Promise<Done> {
    return this.#command("/v1/record", { rule, key, amount });
  }

  /** Several at once, up to 100, each decided for itself: one outcome for each, in their order. */
  async limitBatch(requests: readonly (LimitRequest | LimitTogether)[]): Promise<readonly Outcome[]> {
    if (requests.length === 0) return [];
    const answer = await this.#send("/v1/limit", { requests: requests.map(asked) });
    if (answer.kind === "failed") return requests.map(() => answer);
    return outcomesOf(answer.json, requests.length);
  }

  /** What `limit` would say now; nothing is counted. */
  async peek(request: LimitRequest | LimitTogether): Promise<Outcome> {
    return this.#decide("/v1/peek", request, SURVEY_MS);
  }

  /** Forgets what a key has used, and a block of it. */
  async reset(rule: string, key: string): Promise<Done> {
    return this.#command("/v1/reset", { rule, key }, SURVEY_MS);
  }

  /** Denies a key for so many seconds, whatever its count. */
  async block(rule: string, key: string, seconds: number): Promise<Done> {
    return this.#command("/v1/block", { rule, key, seconds });
  }

  /** Lets a key in again, whatever kept it out, and begins its count anew. */
  async unblock(rule: string, key: string): Promise<Done> {
    return this.#command("/v1/unblock", { rule, key }, SURVEY_MS);
  }

  /** Changes a rule for everybody, for a time. Counts go on. */
  async changeRule(rule: string, { blockFor, ...change }: RuleChange): Promise<Done> {
    return this.#command(
      `/v1/rules/${encodeURIComponent(rule)}`,
      { ...change, block_for: blockFor },
      CHANGE_MS,
    );
  }

  async #decide(path: string, request: LimitRequest | LimitTogether, moreMs = 0): Promise<Outcome> {
    const answer = await this.#send(path, asked(request), moreMs);
    return answer.kind === "failed" ? answer : outcomeOf(answer.json);
  }

  async #command(path: string, body: object, moreMs = 0): Promise<Done> {
    const answer = await this.#send(path, body, moreMs);
    return answer.kind === "failed" ? answer : { kind: "done" };
  }

  /** Who is meant always stands in the body: URLs stand in logs, and a key may be a session or a token. */
  #send(path: string, body: object, moreMs = 0): Promise<{ kind: "answer"; json: unknown } | Failed> {
    return exchange({
      fetch: this.#fetch,
      url: this.#base + path,
      token: this.#token,
      timeoutMs: this.#timeoutMs + moreMs,
      method: "POST",
      body,
    });
  }
}

const hasSeveralRules = (request: LimitRequest | LimitTogether): request is LimitTogether =>
  "all" in request && request.all !== undefined;

/** Only what the API knows: it refuses a field that it does not. */
const asked = (request: LimitRequest | LimitTogether): object =>
  hasSeveralRules(request) ? { all: request.all.map(askedOne) } : askedOne(request);

const askedOne = ({ rule, key, cost = 1, plan, holdMs, drain }: LimitRequest): object => ({
  ...{ rule, key, cost, plan, holdMs, drain },
});
