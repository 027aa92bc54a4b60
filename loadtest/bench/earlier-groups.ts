/** Measures what the entries of an earlier group cost the requests of other clients, which an isolate decides alone. */
import { formatNumber } from "../../cli/terminal/columns.ts";
import { fail } from "../../cli/terminal/run.ts";
import { FOREVER } from "../../shared/forever.ts";
import { encodeAnnouncements } from "../../shared/protocol/announcements.ts";
import type { GroupReport } from "../../shared/protocol/groups.ts";
import type { Announcement } from "../../shared/protocol/messages.ts";
import { hashVersion } from "../../shared/rules/ids/rule-versions.ts";
import { durationMs } from "../../shared/time.ts";
import { buildBundle } from "../../simulation/virtual-platform/bundle.ts";
import type { ObjectClass } from "../../simulation/virtual-platform/durable-object.ts";
import { POPS, type Pop } from "../../simulation/virtual-platform/places.ts";
import { Platform } from "../../simulation/virtual-platform/platform.ts";
import { atMost, type Context, createOutcome, fixed, type Outcome, percent, tabulate } from "./benchmark.ts";
import { interleave, type Variant } from "./interleave.ts";

const ENTRIES = 10_000;
const CLIENTS = 2_000;
const SLOWDOWN_MAX = 1.05;

/** The part of the package that is measured. */
interface Package {
  readonly KeyOwner: ObjectClass;
  createLimiter(options: object): {
    block(rule: string, key: string, duration: string): Promise<unknown>;
    protect(handler: () => Response): {
      fetch(request: Request, env: object, ctx: object): Promise<Response>;
    };
  };
}

const createRequest = (index: number): Request =>
  Object.assign(
    new Request("https://site.example/", {
      headers: { "CF-Connecting-IP": `10.0.${index >> 8}.${index & 0xff}` },
    }),
    { cf: { colo: "LHR", continent: "EU" } },
  );

/** Real bans would need an owner each, and only the hub's list matters here. */
function createBans({ groups: [group] }: GroupReport): readonly Announcement[] {
  const { version = "", hashId = "", keyId } = group ?? {};
  const stamp = { by: "code", at: 1, hashId, owners: 0, keyId };
  return Array.from({ length: ENTRIES - 1 }, (_, index) => ({
    key: hashVersion(`${index}`).repeat(2),
    ruleVersion: version,
    epoch: 1,
    version: 1,
    claimedMs: durationMs(0),
    recall: [],
    imported: true,
    manual: { rule: "site", blocks: { until: FOREVER, stamp } },
  }));
}

/** @param bannedUnder the rule's window when the bans are set. It is one minute afterwards. */
async function start(name: string, bannedUnder: string | undefined): Promise<Variant> {
  const bundle = await buildBundle();
  const platform = new Platform(1, (globals) => (bundle(globals) as Package).KeyOwner);
  const { clock, env, onError, waitUntil } = platform;
  const load = (window: string) =>
    platform.load((globals) =>
      (bundle(globals) as Package).createLimiter({
        rules: { site: { match: { path: "/**" }, limit: 1e9, window } },
      }),
    );
  const actor = { place: POPS[0] as Pop };
  const run = async (work: () => Promise<unknown>, ms: number): Promise<void> => {
    clock.at(clock.now, actor, () => work().catch(onError));
    await clock.runUntil(clock.now + ms);
  };

  if (bannedUnder !== undefined) {
    const earlier = load(bannedUnder);
    await run(() => earlier.block("site", "203.0.113.9", "forever"), 5_000);
    await run(async () => {
      const hub = env.KEY_OWNER.getByName("weur");
      await hub.announce?.(encodeAnnouncements(createBans((await hub.listGroups?.()) as GroupReport)));
    }, 5_000);
  }

  const response = new Response("ok");
  const worker = load("1m").protect(() => response);
  const requests = Array.from({ length: CLIENTS }, (_, index) => createRequest(index));
  let allowed = 0;
  const sendAll = async (): Promise<void> => {
    for (const request of requests) {
      allowed += Number((await worker.fetch(request, env, { waitUntil })).ok);
    }
  };
  await run(sendAll, 1_000);
  if (allowed < CLIENTS) {
    fail(`${name}: ${platform.errors[0] ?? "a client was rejected"}`);
  }
  return {
    name,
    operations: CLIENTS,
    run: () => run(sendAll, 1),
    now: () => 1_000 * process.cpuUsage().user,
  };
}

export async function bench({ rounds, progress }: Context): Promise<Outcome> {
  const [none, current, earlier] = ["no entries", "in the current group", "in an earlier group"];
  const variants = [await start(none, undefined), await start(current, "1m"), await start(earlier, "2m")];
  const { figures, hypotheses } = await interleave(
    variants,
    [none, current].map((faster) => ({ faster, slower: earlier })),
    { rounds, warmUps: 30, slices: 20, progress },
  );

  const table = tabulate(hypotheses, {
    "compared with": ({ faster }) => faster,
    "CPU time": ({ ratio }) => fixed(ratio),
    noise: ({ noise }) => percent(noise),
  });
  const goals = hypotheses.map(({ faster, ratio }) =>
    atMost(
      `an earlier group takes at most ${SLOWDOWN_MAX} times as long as "${faster}"`,
      ratio,
      SLOWDOWN_MAX,
    ),
  );
  const heading = `Requests of other clients in Node, with ${formatNumber(ENTRIES)} bans in an earlier group`;
  return createOutcome([heading, table], { figures, hypotheses }, goals);
}
