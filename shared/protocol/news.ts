/** What owners tell hubs, and hubs tell isolates, as bytes; and news as a hub keeps it for those who hear of it later. */
import { after, between, type DurationMs, durationMs, type EpochMs, NEVER } from "../time.ts";
import { type Decoded, decode, seal } from "./codec.ts";
import { type FeedFrame, feedSchema, type News, newsSchema } from "./messages.ts";
import { CREDIT_SCHEMA } from "./schema.ts";

export const encodeNews = (news: readonly News[]): Uint8Array => seal(CREDIT_SCHEMA, news);
export const decodeNews = (bytes: unknown): Decoded<readonly News[]> =>
  decode(newsSchema, bytes, CREDIT_SCHEMA, CREDIT_SCHEMA);

export const encodeFeed = (frame: FeedFrame): Uint8Array => seal(CREDIT_SCHEMA, frame);
export const decodeFeed = (bytes: unknown): Decoded<FeedFrame> =>
  decode(feedSchema, bytes, CREDIT_SCHEMA, CREDIT_SCHEMA);

/** News by the clock of the hub that keeps it. NEVER stands for what it does not say. */
export interface KeptNews
  extends Omit<News, "claimedMs" | "fullMs" | "barredMs" | "askFirstMs" | "overrideMs"> {
  readonly claimedUntil: EpochMs;
  readonly fullUntil: EpochMs;
  readonly barredUntil: EpochMs;
  readonly askFirstUntil: EpochMs;
  /** Missing if the announcement does not say when an override ends. */
  readonly overrideUntil?: EpochMs;
}

export function keep(news: News, now: EpochMs): KeptNews {
  const { claimedMs, fullMs, barredMs, askFirstMs, overrideMs, ...rest } = news;
  const until = (ms: DurationMs = durationMs(0)): EpochMs => (ms > 0 ? after(now, ms) : NEVER);
  return {
    ...rest,
    claimedUntil: until(claimedMs),
    fullUntil: until(fullMs),
    barredUntil: until(barredMs),
    askFirstUntil: until(askFirstMs),
    ...(overrideMs !== undefined && { overrideUntil: until(overrideMs) }),
  };
}

/** What of it holds now. */
export function aged(kept: KeptNews, now: EpochMs): News {
  const { claimedUntil, fullUntil, barredUntil, askFirstUntil, overrideUntil, ...rest } = kept;
  // An isolate reads no number that is not exact, nor the frame that it stands in.
  const left = (until: EpochMs): DurationMs =>
    durationMs(Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, between(now, until))));
  return {
    ...rest,
    claimedMs: left(claimedUntil),
    fullMs: left(fullUntil) || undefined,
    barredMs: left(barredUntil) || undefined,
    askFirstMs: left(askFirstUntil) || undefined,
    ...(overrideUntil !== undefined && { overrideMs: left(overrideUntil) }),
  };
}
