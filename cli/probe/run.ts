/** Makes the probe's calls to a deployment, and erases its keys afterwards. */
import { setTimeout as sleep } from "node:timers/promises";
import * as v from "valibot";
import { RateLimiterClient } from "../../client/index.ts";
import { failCall, sendToApi } from "../remote/connection.ts";
import { type Ban, type Call, isAllowed } from "./history.ts";
import { listClients, needsOverride, type Plan, type PlannedClient } from "./plan.ts";
import { callLimit, recordCall } from "./record.ts";

/** A rule's queue can hold a request for a minute. */
const TIMEOUT_MS = 70_000;
/** After this time, no further request starts. */
const RUN_MAX_MS = 120_000;
/** The ban and the override outlast the run, and expire even if the probe is killed. */
const ENTRY_SECONDS = 600;
/** A ban or an override reaches a connected isolate within this time. */
const ANNOUNCEMENT_MS = 1_100;
const PARALLEL_REQUESTS = 20;
/** Usage appears in the report within 20 s. */
const USAGE_POLLS_MAX = 13;
const USAGE_POLL_MS = 2_000;
const ERASE_ATTEMPTS_MAX = 3;
/** The test of the cost, the ban, the override, and two calls that find out whether a fixed window has ended. */
const SETUP_CALLS_MAX = 5;

/** A request of the steady client, and the duration of a call without a decision to the same URL just before. */
export interface Sample {
  readonly url: number;
  readonly baselineMs: number | undefined;
  readonly call: Call;
}

/** What the probe saw. It contains no URL, and no text from a server. */
export interface Recording {
  /** The first contact with an owner, through the first URL. Undefined if the probe stopped before it. */
  readonly first: Call | undefined;
  readonly steady: readonly Sample[];
  /** Empty if the override failed. */
  readonly burst: readonly Call[];
  /** False if a fixed window may have ended during the burst. */
  readonly isOneWindow: boolean;
  readonly ban: Ban;
  /** Empty if the ban failed. */
  readonly banned: readonly Call[];
  /** The usage of the burst's key. Undefined if the rule records none, or if the report is unavailable. */
  readonly recordedUsage: number | undefined;
}

/** Returns the most calls that the probe makes besides the requests that the rule counts. */
export const countOtherCalls = (plan: Plan, urls: number): number =>
  urls +
  plan.steady.requests +
  SETUP_CALLS_MAX +
  (plan.rule.usage ? USAGE_POLLS_MAX : 0) +
  listClients(plan).length * ERASE_ATTEMPTS_MAX;

/** Keeps only the kind of a failure, because its message can contain a host name. */
const classifyFailure = (message: string): string =>
  /^(status \d+|no response within \d+ ms)/.exec(message)?.[0] ??
  (/^the (response|decision)/.test(message) ? "invalid response" : "connection failed");

/** A bare key would also stand for the counters of requests that have it as a header's value. */
const nameCounter = ({ key }: PlannedClient): string => `key=${key}`;

const inspectionSchema = v.object({ accounts: v.tuple([v.object({ window: v.number() })]) });

export class Probe {
  readonly #plan: Plan;
  readonly #urls: readonly string[];
  readonly #token: string;
  readonly #signal: AbortSignal;
  readonly #startedAt = performance.now();
  #hasWritten = false;

  /** @param signal stops further requests. Those in flight finish, so that none can arrive after the erasure. */
  constructor(plan: Plan, urls: readonly string[], token: string, signal: AbortSignal) {
    this.#plan = plan;
    this.#urls = urls;
    this.#token = token;
    this.#signal = signal;
  }

  /**
   * Returns true if each call costs 1. The rule list does not show a rule's `cost`, which multiplies the cost of a
   * call. This writes nothing, and ends the command if it fails.
   */
  async hasUnitCost(): Promise<boolean> {
    const { rule, banned } = this.#plan;
    const result = await this.#getApi(0).peek({ rule: rule.name, key: banned.key, cost: rule.limit });
    if (result.kind === "failed") {
      failCall({ url: this.#getUrl(0) }, result);
    }
    return result.success || result.reason !== "too-large";
  }

  /** Ends the command if the API refuses the first write. */
  async run(): Promise<Recording> {
    const { rule, burst: client, banned: bannedClient } = this.#plan;
    const ban = await this.#ban();
    const hasLimit =
      !needsOverride(this.#plan) ||
      (await this.#getApi(0).override(rule.name, nameCounter(client), client.limit, ENTRY_SECONDS)).kind ===
        "done";
    await this.#pause(ANNOUNCEMENT_MS);
    const { key, cost } = this.#plan.first;
    const first = this.#mayContinue() ? await this.#limit(key, 0, cost) : undefined;
    const steady = await this.#sendSteady();
    const banned = ban.isConfirmed ? await this.#sendAll(bannedClient, 1) : [];
    const isFixed = rule.algorithm === "fixed-window";
    const firstWindow = isFixed ? await this.#fetchWindow() : undefined;
    const burst = hasLimit ? await this.#sendAll(client, PARALLEL_REQUESTS) : [];
    const isOneWindow =
      !isFixed || (firstWindow !== undefined && firstWindow === (await this.#fetchWindow()));
    const recordedUsage = rule.usage ? await this.#awaitUsage(burst.filter(isAllowed).length) : undefined;
    return { first, steady, burst, isOneWindow, ban, banned, recordedUsage };
  }

  /** Erases the counters, the ban, the override and the usage records. Returns the keys for which that failed. */
  async erase(): Promise<readonly string[]> {
    const keys = this.#hasWritten ? listClients(this.#plan).map(({ key }) => key) : [];
    const isErased = await Promise.all(keys.map((key) => this.#forget(key)));
    return keys.filter((_, index) => !isErased[index]);
  }

  async #forget(key: string): Promise<boolean> {
    for (let attempt = 0; attempt < ERASE_ATTEMPTS_MAX; attempt++) {
      if ((await this.#send(attempt, "/v1/forget", { rule: this.#plan.rule.name, key })).kind !== "failed") {
        return true;
      }
    }
    return false;
  }

  async #ban(): Promise<Ban> {
    const sentAt = this.#now();
    const result = await this.#getApi(0).block(
      this.#plan.rule.name,
      nameCounter(this.#plan.banned),
      ENTRY_SECONDS,
    );
    if (result.kind === "failed" && (result.reason === "unauthorized" || result.reason === "bad-request")) {
      failCall({ url: this.#getUrl(0) }, result);
    }
    this.#hasWritten = true;
    return { sentAt, receivedAt: this.#now(), seconds: ENTRY_SECONDS, isConfirmed: result.kind === "done" };
  }

  async #sendSteady(): Promise<readonly Sample[]> {
    const { key, requests } = this.#plan.steady;
    const samples: Sample[] = [];
    for (let index = 0; index < requests && this.#mayContinue(); index++) {
      const sentAt = this.#now();
      const { kind } = await this.#send(index, "/healthz");
      const baselineMs = kind === "failed" ? undefined : this.#now() - sentAt;
      samples.push({ url: index % this.#urls.length, baselineMs, call: await this.#limit(key, index) });
    }
    return samples;
  }

  async #sendAll({ key, requests }: PlannedClient, parallel: number): Promise<readonly Call[]> {
    const calls: Call[] = [];
    let next = 0;
    const sendInTurn = async (): Promise<void> => {
      while (next < requests && this.#mayContinue()) {
        calls.push(await this.#limit(key, next++));
      }
    };
    await Promise.all(Array.from({ length: parallel }, sendInTurn));
    return calls.sort((a, b) => a.sentAt - b.sentAt);
  }

  /** A response does not identify its isolate, so each request is assumed to reach a new one. */
  #limit(key: string, index: number, cost = 1): Promise<Call> {
    const isolate = `url${(index % this.#urls.length) + 1}#${index + 1}`;
    return recordCall(this.#now, isolate, async () => {
      const seen = await callLimit(this.#getApi(index), this.#plan.rule.name, key, cost);
      return seen.error === undefined ? seen : { ...seen, error: classifyFailure(seen.error) };
    });
  }

  /** Returns the number of the burst's current window, by the owner's clock. */
  async #fetchWindow(): Promise<number | undefined> {
    const response = await this.#send(0, "/v1/inspect", {
      rule: this.#plan.rule.name,
      key: nameCounter(this.#plan.burst),
    });
    const parsed = v.safeParse(inspectionSchema, response.kind === "failed" ? undefined : response.json);
    return parsed.success ? parsed.output.accounts[0].window : undefined;
  }

  async #awaitUsage(expected: number): Promise<number | undefined> {
    // The default range would lose the requests from before the turn of a month.
    const from = new Date(Date.now() - 86_400_000).toISOString();
    const request = { rule: this.#plan.rule.name, key: this.#plan.burst.key, from };
    let recorded: number | undefined;
    for (let poll = 0; poll < USAGE_POLLS_MAX && (recorded ?? 0) < expected; poll++) {
      await this.#pause(USAGE_POLL_MS);
      if (!this.#mayContinue()) {
        break;
      }
      const report = await this.#getApi(0).usage(request);
      if (report.kind === "usage") {
        recorded = report.usage.reduce((sum, { allowed }) => sum + allowed, 0);
      }
    }
    return recorded;
  }

  readonly #now = (): number => performance.now() - this.#startedAt;

  #mayContinue(): boolean {
    return !this.#signal.aborted && this.#now() < RUN_MAX_MS;
  }

  async #pause(ms: number): Promise<void> {
    await sleep(ms, undefined, { signal: this.#signal }).catch(() => undefined);
  }

  /** Consecutive indexes take the URLs in turn. */
  #getUrl(index: number): string {
    return this.#urls[index % this.#urls.length] as string;
  }

  #getApi(index: number): RateLimiterClient {
    return new RateLimiterClient({ url: this.#getUrl(index), token: this.#token, timeoutMs: TIMEOUT_MS });
  }

  #send(index: number, path: string, body?: object): ReturnType<typeof sendToApi> {
    return sendToApi({ url: this.#getUrl(index) }, path, body);
  }
}
