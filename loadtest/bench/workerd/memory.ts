/** A Worker that fills one isolate's counters in virtual time. The body of a POST says with which clients. */
import { ReplayIsolate } from "../../../cli/traffic/replay/simulation/isolate.ts";
import { ReplayOwners } from "../../../cli/traffic/replay/simulation/owners.ts";
import { VirtualScheduler } from "../../../cli/traffic/replay/simulation/scheduler.ts";
import type { ClientStore } from "../../../shared/isolate/clients/clients.ts";
import { KeyHasher } from "../../../shared/keys/key.ts";
import type { RequestAttributes } from "../../../shared/request/attributes.ts";
import { KeyExtractor } from "../../../shared/rules/keys/request-key.ts";
import { compileMatcher } from "../../../shared/rules/matching/match.ts";
import { readRules } from "../../../simulation/tools/read-rules.ts";
import { getClientAddress } from "../addresses.ts";

const REQUEST: Omit<RequestAttributes, "client"> = {
  method: "GET",
  hostname: "example.com",
  pathname: "/",
  country: undefined,
  asn: undefined,
  header: () => undefined,
  cookie: () => [],
  query: () => [],
};
const RESPONSE = { status: 200, header: () => null };

/** The busy clients take turns in groups, so that the isolate's budget for first calls to owners suffices. */
const GROUP = 100;
const GROUP_MS = 2_000;

/** At this pace, the quiet clients of one window make the table grow to its full size. */
const QUIET_GAP_MS = 1;

/** The owners become garbage after each request, and only this remains. */
const kept: ClientStore[] = [];

/** @param requests the requests of each busy client. A quiet client sends one. */
function fill(quiet: number, busy: number, requests: number): ClientStore {
  const rules = readRules([{ match: { path: "/**" }, limit: 100, window: "2m" }]);
  const hashers = rules.map(({ ruleId }) => new KeyHasher(new Uint32Array(8).fill(1), ruleId));
  const scheduler = new VirtualScheduler(Date.now());
  const isolate: ReplayIsolate = new ReplayIsolate(
    {
      scheduler,
      owners: new ReplayOwners(scheduler, (announcement) => isolate.hear(announcement)),
      match: compileMatcher(rules),
      countings: rules.map((rule) => new KeyExtractor(rule)),
      hashers,
      onSpreadSample: () => {},
    },
    { isolate: "0123456789abcdef", seed: 1, pop: "LHR", rules, hashers },
  );
  const send = (client: number): void =>
    isolate.request({ client: getClientAddress(client), ...REQUEST }, RESPONSE, () => {});

  for (let client = busy; client < busy + quiet; client++) {
    send(client);
    scheduler.runUntil(scheduler.now + QUIET_GAP_MS);
  }

  for (let first = 0; first < busy; first += GROUP) {
    for (let round = 0; round < requests; round++) {
      for (let client = first; client < first + GROUP; client++) {
        send(client);
      }
      scheduler.runUntil(scheduler.now + Math.ceil(GROUP_MS / requests));
    }
  }
  scheduler.runUntil(scheduler.now + GROUP_MS);
  return isolate.clients;
}

export default {
  async fetch(request: Request): Promise<Response> {
    if (request.method === "POST") {
      const { quiet, busy, requests } = await request.json<Record<"quiet" | "busy" | "requests", number>>();
      kept[0] = fill(quiet, busy, requests);
    }
    return new Response(null, { status: 204 });
  },
};
