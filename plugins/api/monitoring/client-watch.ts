/** Decides when the stream reads the selected client again. A read calls all nine hubs, so there is none without a cause. */
import { getTagDigits } from "../../../shared/keys/key.ts";
import { ClientChanges } from "../logic/client-changes.ts";
import type { LiveClient, LiveMessage } from "../logic/dashboard-stream.ts";
import { ReadBudget } from "../logic/read-budget.ts";
import type { BanHints } from "../logic/status-query.ts";

/**
 * A client that sends all day would otherwise be read every second, and use up the Free plan's requests in two hours. The
 * page opens a new stream every ten minutes, and each one starts with the whole burst.
 */
const READS_BURST = 8;
const READ_REFILL_MS = 200_000;

/** The wait after a failed read. */
const RETRY_MS = 5_000;

export class ClientWatch {
  readonly #hashes: readonly string[];
  readonly #knownBans: NonNullable<BanHints["bans"]>;
  readonly #changes = new ClientChanges();
  readonly #budget = new ReadBudget(READS_BURST, READ_REFILL_MS);
  /** What each region has last reported about the client's requests, by the kind of message. */
  readonly #activity = new Map<string, string>();
  /** When the last read began. */
  #readAt: number | undefined;
  /** When the client's state changes without any further message. */
  #dueAt = Number.POSITIVE_INFINITY;
  /** True if the client has sent requests since the last read. */
  #isActive = false;
  #ruleChangeEnds: readonly number[] = [];
  /** The hints of the last read. */
  #hints = "";

  /** @param hashes one for each of the client's counters */
  constructor(hashes: readonly string[], knownBans: BanHints["bans"] = []) {
    this.#knownBans = knownBans;
    this.#hashes = hashes;
  }

  onMessage(message: LiveMessage, now: number): void {
    this.#changes.onMessage(message, now);

    if (message.kind === "keys") {
      const tags = this.#hashes.map(getTagDigits);
      const own = message.keys.filter(({ hash, key }) => tags.includes(getTagDigits(hash ?? key)));
      const used = own.reduce((sum, count) => sum + count.used, 0);
      this.#noteActivity(`keys ${message.region}`, `${used}`);
    } else if (message.kind === "limited") {
      const own = message.clients.filter(({ hash }) => this.#hashes.includes(hash));
      const rejections = own.map(({ since, limit, networkBan }) => [since, limit, networkBan]);
      this.#noteActivity(`limited ${message.region}`, JSON.stringify(rejections));
      this.#ruleChangeEnds = message.ruleChanges.map(({ until }) => until);
    }
  }

  #noteActivity(source: string, activity: string): void {
    const previous = this.#activity.get(source) ?? activity;
    this.#activity.set(source, activity);
    if (activity !== previous) {
      this.#isActive = true;
    }
  }

  /** Returns `read` if the client has to be read now, and `outdated` if the budget does not allow that yet. */
  poll(now: number): "current" | "read" | "outdated" {
    const readAt = this.#readAt;
    const hints = JSON.stringify(this.listHints(now));
    if (readAt !== undefined) {
      const times = this.#hashes.map((hash) => this.#changes.get(hash));
      // An operator's change has cost as many calls as a read does, so it needs no budget.
      const isManual =
        times.some(({ manualAt }) => manualAt > readAt) ||
        this.#ruleChangeEnds.some((until) => until > readAt && until <= now);
      const isChanged =
        hints !== this.#hints || this.#dueAt <= now || times.some(({ anyAt }) => anyAt > readAt);
      if (!isManual && !isChanged && !this.#isActive) {
        return "current";
      }
      if (!isManual && !this.#budget.take(1, isChanged, now)) {
        return "outdated";
      }
    }

    this.#readAt = now;
    this.#hints = hints;
    this.#isActive = false;
    this.#dueAt = Number.POSITIVE_INFINITY;
    return "read";
  }

  /** Schedules the next read for the time at which the result changes by itself. */
  onRead({ at, statuses, problem }: LiveClient): void {
    const times = problem === null ? statuses.flatMap(({ changesAt }) => changesAt ?? []) : [at + RETRY_MS];
    this.#dueAt = Math.min(this.#dueAt, ...times);
  }

  listHints(now: number): BanHints {
    const bans = this.#hashes.flatMap((hash) => this.#changes.listBanHints(hash, now));
    return { bans: [...this.#knownBans, ...bans], networks: this.#changes.listBannedNetworks(now) };
  }
}
