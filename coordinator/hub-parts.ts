/** The parts of a hub's state, in memory and in storage. */
import { Feed, type KeptFrame } from "../shared/hub/feed.ts";
import { Reports } from "../shared/hub/reports.ts";
import { Stories } from "../shared/hub/stories.ts";
import { REGIONS } from "../shared/places/region.ts";
import { Spread } from "../shared/spread/hub.ts";
import { epochMs } from "../shared/time.ts";
import { Asking } from "./asking.ts";
import { BlockStore } from "./block-store.ts";
import { ChangeStore } from "./change-store.ts";
import type { Env } from "./env.ts";
import { Forgotten } from "./forgotten.ts";
import { RegionMemory } from "./memory.ts";
import { nameOf } from "./object-name.ts";
import { ReportStore } from "./report-store.ts";
import { UsageRelay } from "./usage-relay.ts";
import { Viewers } from "./viewers.ts";

/** The row with the number of thinly spread clients that were found. In memory the counter would restart with each sleep. */
export const FOUND_ROW = "found";

export class HubParts {
  readonly feed: Feed = new Feed(crypto.randomUUID());
  readonly reports: Reports = new Reports();
  readonly stories: Stories = new Stories();
  readonly blocks: BlockStore;
  readonly changes: ChangeStore;
  readonly memory: RegionMemory;
  readonly store: ReportStore;
  readonly spread: Spread;
  readonly viewers: Viewers;
  readonly asking: Asking;
  readonly usage: UsageRelay;
  readonly forgotten: Forgotten;

  /** @param tell sends the region's isolates a frame that is not part of the feed */
  constructor(ctx: DurableObjectState, env: Env, tell: (frame: KeptFrame) => void) {
    const own = nameOf(ctx);
    const region = REGIONS.find((name) => name === own) ?? REGIONS[0];
    const now = epochMs(Date.now());
    this.blocks = new BlockStore(ctx.storage, this.feed, now);
    this.changes = new ChangeStore(ctx.storage);
    this.memory = new RegionMemory(ctx.storage);
    this.store = new ReportStore(ctx.storage, this.reports, now, this.memory);
    this.spread = new Spread(region, ctx.storage.kv.get(FOUND_ROW));
    this.viewers = new Viewers(ctx, region, this, tell);
    this.asking = new Asking(env);
    this.usage = new UsageRelay(env);
    this.forgotten = new Forgotten(ctx.storage);
  }
}
