/**
 * The dashboard's Server-Sent Events stream. It forwards the messages of every region's hub as they arrive,
 * and adds the owners' state for the selected client. The message types are in `plugins/api/logic/dashboard-stream.ts`.
 */

import type { Env } from "../../../platform/env.ts";
import { withTimeout } from "../../../platform/timer.ts";
import { getTagDigits } from "../../../shared/keys/key.ts";
import { REGIONS, type Region } from "../../../shared/places/region.ts";
import { getReconnectDelay } from "../../../shared/retry-policy.ts";
import type { DurationMs } from "../../../shared/time.ts";
import { durationMs } from "../../../shared/time.ts";
import { encodeLimit } from "../../../shared/unlimited.ts";
import type { ResolvedConfig } from "../../../worker/engine/config/config.ts";
import { hasPlugin } from "../../../worker/engine/hooks/plugin-list.ts";
import { openHubSocket } from "../../../worker/engine/hub/socket.ts";
import type { WaitUntilContext } from "../../../worker/engine/owners/wait-until.ts";
import type { RuleHandle } from "../../../worker/engine/rule-handle.ts";
import type { ClientSelector } from "../../../worker/remote/command-request.ts";
import { summarizeRules } from "../../../worker/remote/rule-summaries.ts";
import { GUESS_RULE_VERSION } from "../auth/guesses.ts";
import type { TokenKind } from "../auth/permissions.ts";
import { listAccounts } from "../clients/accounts-api.ts";
import type { LimiterApi } from "../limiter-api.ts";
import type { LiveClient, LiveMessage } from "../logic/dashboard-stream.ts";
import { LIVE_UPDATE_INTERVAL } from "../logic/dashboard-stream.ts";
import type { BanHints } from "../logic/status-query.ts";
import { fetchAccuracy } from "./accuracy.ts";
import { ClientWatch } from "./client-watch.ts";
import { describeForPage } from "./live-rules.ts";
import { scrapeHub } from "./metrics.ts";

/** The stream sends a heartbeat if it has sent nothing for this long. */
export const LIVE_HEARTBEAT_INTERVAL: DurationMs = durationMs(5_000);

/** How often accuracy statistics are sent while the site has traffic. They change only when a window ends. */
export const LIVE_ACCURACY_INTERVAL: DurationMs = durationMs(60_000);

/** Each rule costs a call, so many rules lengthen that interval. */
const ACCURACY_INTERVAL_PER_RULE: DurationMs = durationMs(20_000);

/**
 * A stream ends after this time or this number of subrequests, because a request may make only 1,000. The
 * dashboard then reconnects.
 */
export const LIVE_DURATION_MAX: DurationMs = durationMs(600_000);
export const LIVE_CALLS_MAX = 900;

/** The maximum number of messages that a dashboard may fall behind. */
export const LIVE_BUFFERED_MAX = 256;

export interface LiveContext {
  readonly config: Pick<ResolvedConfig, "plugins">;
  readonly env: Env;
  readonly api: LimiterApi;
  readonly background: WaitUntilContext;
  readonly token: TokenKind;
  readonly pop: string;
  /** The region whose hub supplies the announcements. */
  readonly region: Region;
}

/**
 * Throws `BadRequest` if the selected client's rule or key is not valid for this Worker.
 * @param bans what the dashboard knows from the client's earlier rejections
 */
export function openLiveStream(
  context: LiveContext,
  selected: ClientSelector | undefined,
  bans?: BanHints["bans"],
): Response {
  const stream = new LiveStream(context, selected, bans);
  return new Response(stream.body, { headers: { "Content-Type": "text/event-stream; charset=utf-8" } });
}

class LiveStream {
  readonly body: ReadableStream<Uint8Array>;
  readonly #context: LiveContext;
  readonly #selected: ClientSelector | undefined;
  /**
   * The selected client's ids at the hubs, as `<rule version>.<tag>`. There is one for each of the rule's
   * counters.
   */
  readonly #selectedTags: readonly string[];
  readonly #encoder = new TextEncoder();
  readonly #sockets = new Set<WebSocket>();
  /** The errors of hubs that refused the connection because they lack a plug-in. */
  readonly #missingPlugins = new Map<Region, string>();
  readonly #ended = Promise.withResolvers<void>();
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  #calls = 0;
  #lastSentAt = 0;
  /** When a hub last sent a message. */
  #changedAt = 0;
  readonly #watch: ClientWatch | undefined;
  /** The last message about the selected client. */
  #client: LiveClient | undefined;

  constructor(context: LiveContext, selected: ClientSelector | undefined, bans: BanHints["bans"]) {
    this.#context = context;
    this.#selected = selected;
    const counters = selected === undefined ? [] : context.api.accounts.listCounters(selected);
    this.#selectedTags = counters.map(({ rule, hash }) => `${rule.ruleId}.${getTagDigits(hash)}`);
    this.#watch =
      selected &&
      new ClientWatch(
        counters.map(({ hash }) => hash),
        bans,
      );
    this.body = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#controller = controller;
          context.background.waitUntil(this.#run());
        },
        cancel: () => this.#end(),
      },
      new CountQueuingStrategy({ highWaterMark: 1 }),
    );
  }

  get #isOpen(): boolean {
    return this.#controller !== undefined;
  }

  async #run(): Promise<void> {
    const { api, pop, token } = this.#context;
    const mayChange = token === "ADMIN_TOKEN";
    const rules = summarizeRules(api.rules.all).map((rule, index) => ({
      ...rule,
      ...describeForPage(api.rules.handles[index] as RuleHandle, api.rules),
    }));
    const { problems } = api;
    this.#send({
      kind: "hello",
      now: Date.now(),
      pop,
      rules,
      mayChange,
      ...(problems.length > 0 && { problems }),
    });
    const endsAt = Date.now() + LIVE_DURATION_MAX;
    const hubs = REGIONS.map((region) => this.#followHub(region));
    await Promise.all([...hubs, this.#tick(endsAt), this.#pollAccuracy()]);
  }

  /** Sends the accuracy statistics at first, and again after the hubs have reported something new. */
  async #pollAccuracy(): Promise<void> {
    const { env, api, config } = this.#context;
    if (!hasPlugin(config.plugins, "accuracy")) {
      return;
    }

    const rules = summarizeRules(api.rules.all);
    const intervalMs = Math.max(LIVE_ACCURACY_INTERVAL, rules.length * ACCURACY_INTERVAL_PER_RULE);
    for (let fetchedAt = 0; this.#isOpen; await this.#sleep(intervalMs)) {
      if (this.#changedAt >= fetchedAt) {
        fetchedAt = Date.now();
        this.#calls += rules.length;
        this.#send({ kind: "accuracy", at: fetchedAt, rules: await fetchAccuracy(env, rules) });
      }
    }
  }

  /** Follows one hub, and reconnects whenever the connection is lost. */
  async #followHub(region: Region): Promise<void> {
    let failures = 0;
    while (this.#isOpen) {
      const socket = await this.#connect(region);
      if (socket !== undefined) {
        failures = 0;
        await this.#forwardMessages(socket);
      }
      if (!this.#isOpen) {
        return;
      }
      if (failures === 0) {
        await this.#reportHubFailure(region);
      }
      failures += 1;
      await this.#sleep(getReconnectDelay(failures, Math.random()));
    }
  }

  /** A failed WebSocket connection gives no reason, so this makes an RPC call to get the error. */
  async #reportHubFailure(region: Region): Promise<void> {
    this.#send({ kind: "silent", at: Date.now(), region });
    this.#calls += 1;
    const error = this.#missingPlugins.get(region) ?? (await scrapeHub(this.#context.env, region))[2];
    if (error !== undefined) {
      this.#send({ kind: "silent", at: Date.now(), region, error });
    }
  }

  async #connect(region: Region): Promise<WebSocket | undefined> {
    this.#missingPlugins.delete(region);
    const query = new URLSearchParams(this.#selectedTags.map((name) => ["wanted", name]));
    if (region === this.#context.region) {
      query.set("news", "1");
    }
    this.#calls += 1;
    return openHubSocket(this.#context.env, region, `/live?${query}`, this.#context.background, {
      onMissingPlugin: (error) => this.#missingPlugins.set(region, error),
    });
  }

  /** Forwards a hub's messages until the connection ends. */
  async #forwardMessages(socket: WebSocket): Promise<void> {
    const ended = new Promise<void>((resolve) => {
      socket.addEventListener("message", ({ data }) => {
        this.#changedAt = Date.now();
        this.#watch?.onMessage(JSON.parse(data as string), Date.now());
        this.#write(omitTokenGuesses(data as string));
      });
      socket.addEventListener("close", () => resolve());
      socket.addEventListener("error", () => resolve());
    });
    socket.accept();
    if (!this.#isOpen) {
      return socket.close();
    }
    this.#sockets.add(socket);
    await ended;
    this.#sockets.delete(socket);
  }

  /**
   * Sends the selected client at most once a second if it may have changed, and a heartbeat if the stream has
   * been idle.
   */
  async #tick(endsAt: number): Promise<void> {
    while (this.#isOpen) {
      const now = Date.now();
      // A request may make only a limited number of subrequests. The dashboard will reconnect.
      if (now > endsAt || this.#calls > LIVE_CALLS_MAX) {
        return this.#end();
      }
      await this.#updateClient(now);
      if (now - this.#lastSentAt >= LIVE_HEARTBEAT_INTERVAL) {
        this.#send({ kind: "beat", at: now });
      }

      // Each timer uses CPU time, of which the Free plan allows little.
      const idleMs = this.#selected === undefined ? this.#lastSentAt + LIVE_HEARTBEAT_INTERVAL - now : 0;
      await this.#sleep(Math.max(LIVE_UPDATE_INTERVAL, Math.min(LIVE_HEARTBEAT_INTERVAL, idleMs)));
    }
  }

  async #updateClient(now: number): Promise<void> {
    const step = this.#watch?.poll(now);
    if (step === "read" && this.#selected !== undefined) {
      this.#client = await this.#fetchClient(this.#selected);
      this.#watch?.onRead(this.#client);
      this.#send(this.#client);
    } else if (step === "outdated" && this.#client !== undefined && !this.#client.isOutdated) {
      this.#client = { ...this.#client, isOutdated: true };
      this.#send(this.#client);
    }
  }

  /** Returns early if the stream ends, because the platform cancels background work soon after that. */
  #sleep(ms: number): Promise<void> {
    return withTimeout(this.#ended.promise, ms);
  }

  async #fetchClient(selected: ClientSelector): Promise<LiveClient> {
    const { api } = this.#context;
    const { rule, key } = selected;
    const identity = { rule, key, hash: api.accounts.getHash(selected) };
    this.#calls += 4 * this.#selectedTags.length;
    const hints = this.#watch?.listHints(Date.now());
    try {
      const [outcome, story] = await Promise.all([
        api.accounts.inspect(selected),
        api.hubs.fetchTimeline(this.#selectedTags),
      ]);
      this.#calls += outcome.links?.length ?? 0;
      return {
        kind: "client",
        at: Date.now(),
        ...identity,
        hash: outcome.hash,
        ...api.accounts.findEarlierHashes(selected),
        accounts: listAccounts(outcome),
        statuses: await api.accounts.listStatuses(outcome, true, hints),
        story,
        warning: outcome.warning,
        siteBans: outcome.siteBans,
        problem: null,
      };
    } catch (error) {
      const problem = error instanceof Error ? error.message : String(error);
      return { kind: "client", at: Date.now(), ...identity, accounts: [], statuses: [], story: [], problem };
    }
  }

  #send(message: LiveMessage): void {
    this.#write(JSON.stringify(message));
  }

  #write(json: string): void {
    const controller = this.#controller;
    if (controller === undefined) {
      return;
    }
    this.#lastSentAt = Date.now();
    // Disconnect a dashboard that falls behind. Otherwise its unread messages would fill the isolate's
    // memory.
    if ((controller.desiredSize ?? 0) < -LIVE_BUFFERED_MAX) {
      this.#end();
      return;
    }
    try {
      controller.enqueue(this.#encoder.encode(`data: ${nameUnlimited(json)}\n\n`));
    } catch {
      this.#end();
    }
  }

  #end(): void {
    const controller = this.#controller;
    this.#controller = undefined;
    this.#ended.resolve();
    for (const socket of this.#sockets) {
      socket.close(1000, "the stream has ended");
    }
    this.#sockets.clear();
    try {
      controller?.close();
    } catch {
      // The dashboard has already closed the stream.
    }
  }
}

/**
 * Removes announcements about clients that guess the admin token. The dashboard does not know the internal
 * rule that counts them.
 */
function omitTokenGuesses(data: string): string {
  if (!data.includes(GUESS_RULE_VERSION)) {
    return data;
  }
  const message = JSON.parse(data) as LiveMessage;
  if (message.kind !== "news") {
    return data;
  }
  return JSON.stringify({ ...message, news: message.news.filter(({ rule }) => rule !== GUESS_RULE_VERSION) });
}

/** Works on the text, because the frames of hubs are passed on unparsed. Inside a JSON string, the quotes would be escaped. */
const nameUnlimited = (json: string): string =>
  json.replace(/(?<=[{,]"limit":)\d{15,}/g, (digits) => JSON.stringify(encodeLimit(Number(digits))));
