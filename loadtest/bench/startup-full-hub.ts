/** Fills a hub in workerd with claims and bans, as a large site or a botnet does. */
import { randomBytes } from "node:crypto";
import { getRegion } from "../../shared/places/region.ts";
import { encodeAnnouncements } from "../../shared/protocol/announcements.ts";
import type { Announcement } from "../../shared/protocol/messages.ts";
import { durationMs, epochMs } from "../../shared/time.ts";

const CLAIMS = 20_000;
const BANS = 10_000;
const BATCH = 1_000;
const HOUR = durationMs(3_600_000);

/** Passes its request's body to the hub of isolates without a location. */
export const HUB_FILLER: string = `export default {
  async fetch(request, env) {
    const hub = env.KEY_OWNER.getByName("${getRegion(undefined, undefined)}");
    return Response.json(await hub.announce(new Uint8Array(await request.arrayBuffer())));
  },
};`;

/** @param url where HUB_FILLER listens */
export async function fillHub(url: string, ruleVersion: string): Promise<void> {
  const common = { ruleVersion, epoch: 1, version: 1, quota: { limit: 100, capacity: 100 }, recall: [] };
  const manual = { rule: "api", blocks: { until: epochMs(Date.now() + HOUR) } };
  const ban = { ...common, claimedMs: durationMs(0), barredMs: HOUR, manual };
  const claim = { ...common, claimedMs: HOUR, askFirstMs: HOUR };
  for (let sent = 0; sent < BANS + CLAIMS; sent += BATCH) {
    const build = (): Announcement => ({
      ...(sent < BANS ? ban : claim),
      key: randomBytes(16).toString("hex"),
    });
    const body = encodeAnnouncements(Array.from({ length: BATCH }, build)).slice();
    const response = await fetch(url, { method: "POST", body });
    const text = await response.text();
    if (!response.ok) {
      throw new Error(`The hub refused announcements: ${text}`);
    }
  }
}
