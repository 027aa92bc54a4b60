/** The load on an owner in the local cluster, over HTTP: one client, ever faster, under its limit and over it. */
import { setTimeout } from "node:timers/promises";
import { type Cluster, startCluster } from "../cluster/cluster.ts";
import type { PopTraffic } from "../cluster/shapes.ts";
import { POPS, RULE } from "./asks-loads.ts";
import { decisionOf } from "./http-answer.ts";
import { HttpClient, inFlight } from "./http-client.ts";
import { type Progress, sum } from "./part.ts";
import { scoped } from "./scope.ts";

/** Requests per second to all POPs together; the last as many as the cluster answers. */
const RATES = [10, 100, 1_000, undefined];
/** Under way to one POP flat out: enough to keep this machine busy, and so few that no Ask is late and sent twice. */
const FLAT_OUT = 32;
/** Before anything is counted, ms: connections are opened, far POPs hear of the claim. */
const SETTLE_MS = 1_000;
/** What is counted, ms: less than half the trust in a block, so that an isolate confirms it once at most. */
const SPAN_MS = 4_800;
/** So long a client may take to be claimed, or blocked, at every POP, ms. */
const READY_MS_MAX = 10_000;
/** No window of the client may end within the run. */
const WINDOW_LEFT_S = 120;

/** Windows are each client's own, so that one can be chosen that does not end soon. */
const { align: _, ...OWN_WINDOWS } = RULE;
const RULES = [
  { ...OWN_WINDOWS, match: { path: "/busy" } },
  { ...OWN_WINDOWS, name: "blocked", match: { path: "/blocked" }, limit: 20 },
];

export interface ClusterFigures {
  readonly kind: "busy" | "blocked";
  /** Undefined flat out. */
  readonly rate: number | undefined;
  readonly seconds: number;
  readonly requests: number;
  readonly decisions: Readonly<Record<string, number>>;
  /** No answer, or no connection was free at the time. */
  readonly failed: number;
  /** Asks that reached the owner, and by POP; besides, how many of them came again because an answer was slow. */
  readonly asks: number;
  readonly asksBy: readonly number[];
  readonly repeated: number;
}

export const measureCluster = (progress: Progress): Promise<readonly ClusterFigures[]> =>
  scoped(async (scope) => {
    const cluster = scope.keep(await startCluster({ rules: RULES, pops: POPS, signal: scope.signal }));
    const pops = cluster.pops.map(({ url }) => scope.keep(new HttpClient(url)));
    const figures: ClusterFigures[] = [];
    for (const kind of ["busy", "blocked"] as const) {
      const address = await readyClient(pops, kind);
      const senders = pops.map((pop) => () => pop.get(`/${kind}`, address).then(decisionOf));
      for (const rate of RATES) {
        figures.push({ kind, rate, ...(await measure(cluster, senders, rate, scope.signal)) });
        progress(figures.length / (2 * RATES.length));
      }
    }
    return figures;
  });

/** @param senders each sends a request to its POP, and gives how that was decided */
async function measure(
  cluster: Cluster,
  senders: readonly (() => Promise<string>)[],
  rate: number | undefined,
  signal: AbortSignal,
): Promise<Omit<ClusterFigures, "kind" | "rate">> {
  let seen: Record<string, number> = {};
  let goesOn = true;
  const send = async (pop: number): Promise<void> => {
    const decision = (await senders[pop]?.().catch(() => "failed")) || "none";
    seen[decision] = (seen[decision] ?? 0) + 1;
  };
  /** Sends each request when it is due, however slow answers are. */
  const paced = async (perSecond: number): Promise<unknown> => {
    const [start, sent] = [performance.now(), [] as Promise<void>[]];
    for (; goesOn; await setTimeout(1))
      while (sent.length < ((performance.now() - start) * perSecond) / 1000)
        sent.push(send(sent.length % senders.length));
    return Promise.all(sent);
  };
  const isOn = (): boolean => goesOn;
  const flatOut = (_: unknown, pop: number): Promise<void> => inFlight(FLAT_OUT, isOn, () => send(pop));
  const sending = rate === undefined ? Promise.all(senders.map(flatOut)) : paced(rate);
  try {
    await setTimeout(SETTLE_MS, undefined, { signal });
    const from = await cluster.traffic();
    seen = {};
    await setTimeout(SPAN_MS, undefined, { signal });
    const to = await cluster.traffic();
    const { failed = 0, ...decisions } = seen;
    const grown = (count: (pop: PopTraffic) => number): readonly number[] =>
      to.pops.map((pop, at) => count(pop) - count(from.pops[at] as PopTraffic));
    const asksBy = grown(({ calls, repeated }) => calls - repeated);
    const [asks, repeated] = [sum(asksBy), sum(grown((pop) => pop.repeated))];
    const requests = sum(Object.values(decisions));
    return { seconds: (to.now - from.now) / 1000, requests, decisions, failed, asks, asksBy, repeated };
  } finally {
    goesOn = false;
    await sending;
  }
}

/** The address of a client that is claimed by the first POP, and known to be claimed, or blocked, at every other. */
async function readyClient(pops: readonly HttpClient[], kind: string): Promise<string> {
  const giveUpAt = performance.now() + READY_MS_MAX;
  const wanted = kind === "busy" ? "owner" : "blocked";
  for (let n = 1; performance.now() < giveUpAt; n += 1) {
    const address = `203.0.113.${n}`;
    const first = await pops[0]?.get(`/${kind}`, address);
    if (Number(/;t=(\d+)/.exec(first?.head ?? "")?.[1]) < WINDOW_LEFT_S) continue;
    for (const pop of pops)
      while (decisionOf(await pop.get(`/${kind}`, address)) !== wanted && performance.now() < giveUpAt);
    return address;
  }
  throw new Error(`within ${READY_MS_MAX / 1000} s no client was ${kind} at every POP`);
}
