/** Decides when the stream reads the selected client again. A read calls all nine hubs, so there is none without a cause. */
import { getTagDigits } from "../../../shared/keys/key.ts";
import type { LiveClient, LiveMessage } from "../../../shared/protocol/dashboard-stream.ts";
import { ClientChanges } from "../logic/client-changes.ts";
import { ReadBudget } from "../logic/read-budget.ts";

/** A client that sends all day would otherwise be read every second, and use up the Free plan's requests in two hours. */
const READS_BURST = 24;
const READ_REFILL_MS = 120_000;

/** The shortest wait for usage to expire, and the wait after a failed read. */
const RECHECK_MS = 5_000;

export class ClientWatch {
  readonly #hashes: readonly string[];
  readonly #changes = new ClientChanges();
  readonly #budget = new ReadBudget(READS_BURST, READ_REFILL_MS);
  /** What each region has last reported about the client's requests, by the kind of message. */
  readonly #activity = new Map<string, string>();
  /** When the last read began. */
  #readAt: number | undefined;
  /** When the client's state changes without any further message. */
  #dueAt = Number.POSITIVE_INFINITY;
  #ruleChangeEnds: readonly number[] = [];

  /** @param hashes one for each of the client's counters */
  constructor(hashes: readonly string[]) {
    this.#hashes = hashes;
  }

  onMessage(message: LiveMessage, now: number): void {
    this.#changes.onMessage(message, now);

    if (message.kind === "keys") {
      const tags = this.#hashes.map(getTagDigits);
      const own = message.keys.filter(({ hash, key }) => tags.includes(getTagDigits(hash ?? key)));
      const used = own.reduce((sum, count) => sum + count.used, 0);
      this.#noteActivity(`keys ${message.region}`, `${used}`, now);
    } else if (message.kind === "limited") {
      const own = message.clients.filter(({ hash }) => this.#hashes.includes(hash));
      const rejections = own.map(({ since, limit, networkBan }) => [since, limit, networkBan]);
      this.#noteActivity(`limited ${message.region}`, JSON.stringify(rejections), now);
      this.#ruleChangeEnds = message.ruleChanges.map(({ until }) => until);
    }
  }

  #noteActivity(source: string, activity: string, now: number): void {
    const previous = this.#activity.get(source) ?? activity;
    this.#activity.set(source, activity);
    if (activity !== previous) {
      this.#dueAt = Math.min(this.#dueAt, now);
    }
  }

  /** Returns `read` if the client has to be read now, and `outdated` if the budget does not allow that yet. */
  poll(now: number): "current" | "read" | "outdated" {
    const readAt = this.#readAt;
    if (readAt !== undefined) {
      const times = this.#hashes.map((hash) => this.#changes.get(hash));
      const isUrgent =
        times.some(({ manualAt }) => manualAt > readAt) ||
        this.#ruleChangeEnds.some((until) => until > readAt && until <= now);
      const isDue = isUrgent || this.#dueAt <= now || times.some(({ anyAt }) => anyAt > readAt);
      if (!isDue) {
        return "current";
      }
      if (!this.#budget.take(1, isUrgent, now)) {
        return "outdated";
      }
    }

    this.#readAt = now;
    this.#dueAt = Number.POSITIVE_INFINITY;
    return "read";
  }

  /** Schedules the next read for the time at which the result changes by itself. */
  onRead({ at, accounts, problem }: LiveClient): void {
    const times = accounts.flatMap(({ count, resetAt, blockedUntil, bannedUntil, override, creditLots }) => [
      // Under a sliding window or a token bucket, usage expires gradually.
      count > 0 && at + Math.max(RECHECK_MS, (resetAt - at) / 2),
      blockedUntil,
      bannedUntil,
      override?.until,
      creditLots?.[0]?.until,
    ]);
    const retryAt = problem === null ? [] : [at + RECHECK_MS];
    this.#dueAt = Math.min(this.#dueAt, ...retryAt, ...times.flatMap((time) => time || []));
  }
}
