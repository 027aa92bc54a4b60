/** The components of a hub's state, in memory and in storage. */

import type { Env } from "../platform/env.ts";
import { Feed, type HubFrame } from "../shared/hub/feed.ts";
import { Reports } from "../shared/hub/reports.ts";
import { Timelines } from "../shared/hub/timelines.ts";
import { REGIONS } from "../shared/places/region.ts";
import { SpreadDetector } from "../shared/spread/hub.ts";
import { epochMs } from "../shared/time.ts";
import { BlockStore } from "./block-store.ts";
import { ChangeStore } from "./change-store.ts";
import { DashboardSockets } from "./dashboard-sockets.ts";
import { ErasedClients } from "./erased-clients.ts";
import { HubHistory } from "./hub-history.ts";
import { HubLeaseClient } from "./lease-client.ts";
import { getObjectName } from "./object-name.ts";
import { ReportStore } from "./report-store.ts";
import { UsageRelay } from "./usage-relay.ts";

/**
 * The row that counts the clients found by spread detection. A counter in memory would reset each time the
 * hub hibernates.
 */
export const FOUND_ROW = "found";

export class HubParts {
  readonly feed: Feed = new Feed(crypto.randomUUID());
  readonly reports: Reports = new Reports();
  readonly stories: Timelines = new Timelines();
  readonly blocks: BlockStore;
  readonly changes: ChangeStore;
  readonly memory: HubHistory;
  readonly store: ReportStore;
  readonly spread: SpreadDetector;
  readonly viewers: DashboardSockets;
  readonly asking: HubLeaseClient;
  readonly usage: UsageRelay;
  readonly forgotten: ErasedClients;

  /** @param broadcast sends the region's isolates a frame that is not part of the feed */
  constructor(ctx: DurableObjectState, env: Env, broadcast: (frame: HubFrame) => void) {
    const objectName = getObjectName(ctx);
    const region = REGIONS.find((name) => name === objectName) ?? REGIONS[0];
    const now = epochMs(Date.now());
    this.blocks = new BlockStore(ctx.storage, this.feed, now);
    this.changes = new ChangeStore(ctx.storage);
    this.memory = new HubHistory(ctx.storage);
    this.store = new ReportStore(ctx.storage, this.reports, now, this.memory);
    this.spread = new SpreadDetector(region, ctx.storage.kv.get(FOUND_ROW));
    this.viewers = new DashboardSockets(ctx, region, this, broadcast);
    this.asking = new HubLeaseClient(env);
    this.usage = new UsageRelay(env);
    this.forgotten = new ErasedClients(ctx.storage);
  }
}
