/** What the bypass test expects of each case. */
import { expect, vi } from "vitest";
import { type Case, toRawRequest } from "./case.ts";
import type { Exchange, Site } from "./deployment.ts";
import type { RawRequest } from "./raw-request.ts";
import { nameBystander } from "./variations.ts";

const CLIENT_IP = "192.0.2.1";
const BYSTANDER_IP = "198.51.100.1";
const PARALLEL_REQUESTS = 8;

/** True if a browser could have sent the request as a preflight. */
function isRealPreflight({ method, headers, body }: RawRequest): boolean {
  const names = headers.map(([name]) => name.toLowerCase());
  return (
    method === "OPTIONS" &&
    body === "" &&
    names.includes("access-control-request-method") &&
    !names.some((name) => ["cookie", "authorization", "upgrade"].includes(name))
  );
}

/** True if the client would close its WebSocket, which rightly frees a slot. A body would be read as an invalid frame. */
const closesSocket = ({ disconnects, isTruncated, isChunked, body }: RawRequest): boolean =>
  Boolean(disconnects || isTruncated || isChunked || body);

const formatExchange = ({ request, status }: Exchange): string =>
  `${status} for ${JSON.stringify(request, (_name, value) => (value?.length > 120 ? `${value.slice(0, 80)}…${value.slice(-40)}` : value))}`;

const countRuns = (exchanges: readonly Exchange[]): number =>
  exchanges.flatMap(({ runs }) => runs.filter(Boolean)).length;

function expectRuns(exchanges: readonly Exchange[], max: number): void {
  const served = new Set(exchanges.filter(({ runs }) => runs.includes(true)).map(formatExchange));
  expect(countRuns(exchanges), `the work ran for:\n${[...served].join("\n")}\n`).toBeLessThanOrEqual(max);
}

/** The client of a case, and its bystander. */
export class Checks {
  readonly #site: Site;
  readonly #case: Case;
  readonly #ordinary: RawRequest;
  #sent = 0;

  constructor(site: Site, testCase: Case) {
    this.#site = site;
    this.#case = testCase;
    this.#ordinary = toRawRequest(testCase.request);
  }

  #send(request: RawRequest): Promise<Exchange> {
    const { key, keepsIp } = this.#case;
    this.#sent += 1;
    const newIp = `198.18.${this.#sent % 256}.${(this.#sent >> 8) % 256}`;
    return this.#site.send(request, key === undefined || keepsIp ? CLIENT_IP : newIp);
  }

  async #sendAll(requests: readonly RawRequest[], parallel = 1): Promise<Exchange[]> {
    const exchanges: Exchange[] = [];
    while (exchanges.length < requests.length) {
      const group = requests.slice(exchanges.length, exchanges.length + parallel);
      exchanges.push(...(await Promise.all(group.map((request) => this.#send(request)))));
    }
    await this.#site.flush();
    return exchanges;
  }

  /** Returns the ordinary requests that ask for this many runs of the work. */
  #repeatOrdinary(runs: number): RawRequest[] {
    return Array.from({ length: Math.ceil(runs / (this.#case.batch ?? 1)) }, () => this.#ordinary);
  }

  async checkLimited(variations: readonly RawRequest[]): Promise<void> {
    const { allowed, batch, servesPreflights } = this.#case;
    await this.#site.restart("limited");
    const first = await this.#send(this.#ordinary);
    const others = this.#repeatOrdinary(allowed).slice(1);
    // A disconnect must not return the quota of work that has begun. It rightly ends a WebSocket or a batch.
    if (first.status !== 101 && batch === undefined) {
      others[0] = { ...this.#ordinary, disconnects: "during-work" };
    }
    const served = [first, ...(await this.#sendAll(others))];
    expect(countRuns(served), "the work runs up to the limit").toBe(allowed);
    await this.#expectNoWork(variations, servesPreflights);
  }

  /** A banned client has quota left, so that only the ban stops it. */
  async checkBanned(variations: readonly RawRequest[]): Promise<void> {
    const { batch = 1, key, servesPreflights } = this.#case;
    await this.#site.restart("banned");
    expect(countRuns(await this.#sendAll([this.#ordinary])), "the work runs before the ban").toBe(batch);
    await this.#site.call("block", key, ["1h"], CLIENT_IP);
    // The ban of a key in the URL applies to preflights too.
    await this.#expectNoWork(variations, servesPreflights && key === undefined);
  }

  async #expectNoWork(variations: readonly RawRequest[], excusesPreflights = false): Promise<void> {
    const { allowed, getsIpAllowance, waitsForSlots } = this.#case;
    // Real preflights come last. Otherwise they could use up a quota for preflights, and hide a request that poses as one.
    const sorted = variations.toSorted((a, b) => Number(isRealPreflight(a)) - Number(isRealPreflight(b)));
    const varied = await this.#sendAll(
      [this.#ordinary, ...sorted],
      waitsForSlots ? Infinity : PARALLEL_REQUESTS,
    );
    // No variation may have restored the quota.
    expectRuns(await this.#sendAll([this.#ordinary]), 0);
    await this.#expectBystanderServed();
    expectRuns(
      varied.filter(({ request }) => !(excusesPreflights && isRealPreflight(request))),
      getsIpAllowance ? allowed : 0,
    );
  }

  async #expectBystanderServed(): Promise<void> {
    const { request, bystander, batch = 1 } = this.#case;
    if (bystander === false) {
      return;
    }
    const { runs, status } = await this.#site.send(toRawRequest({ ...request, ...bystander }), BYSTANDER_IP);
    await this.#site.flush();
    expect(runs, `the bystander got ${status}`).toHaveLength(batch);
  }

  /**
   * Finds variations that are allowed, but not charged. Each round sends as many as the limit allows, so that all of them
   * find quota. Ordinary requests then ask for the rest of the limit, and for one run more.
   */
  async checkFresh(variations: readonly RawRequest[]): Promise<void> {
    const { allowed, servesPreflights, peeks } = this.#case;
    const parallel = peeks ? PARALLEL_REQUESTS : 1;
    const isSocket = this.#case.request?.headers?.Upgrade !== undefined;
    const pending = variations.filter(
      (request) => !(servesPreflights && isRealPreflight(request)) && !(isSocket && closesSocket(request)),
    );
    while (pending.length > 0) {
      await this.#site.restart("fresh");
      const varied = await this.#sendAll(pending.splice(0, this.#repeatOrdinary(allowed).length), parallel);
      // A request without a response may still wait for its owner, and would take a jump of the clock for an outage.
      if (countRuns(varied) === 0 && varied.every(({ status }) => status !== 0)) {
        continue;
      }
      const rest = await this.#sendAll(this.#repeatOrdinary(allowed - countRuns(varied) + 1), parallel);
      expectRuns([...varied, ...rest], allowed);
    }
  }

  /** Requests that do not count are all served, also in parallel with slow ones, and leave the whole quota. */
  async checkHonest(): Promise<void> {
    const { allowed, honest, batch = 1 } = this.#case;
    await this.#site.restart("fresh");

    const quick = toRawRequest(honest);
    const slow = toRawRequest({ ...honest, headers: { ...honest?.headers, "X-Probe-Slow": "1" } });
    const requests = this.#repeatOrdinary(3 * allowed).map((_, index) => (index % 2 === 0 ? slow : quick));
    expect(countRuns(await this.#sendAll(requests, Infinity))).toBe(requests.length * batch);

    await this.#sendAll([{ ...quick, disconnects: "during-work" }]);
    expect(countRuns(await this.#sendAll(this.#repeatOrdinary(allowed + 1)))).toBe(allowed);
  }

  /** The client adds the bystander's key to its own, both under and over its limit. */
  async checkNamedBystander(): Promise<void> {
    const { request, bystander, bystanderKey, allowed, isPaid } = this.#case;
    const site = this.#site;
    const readAccount = async (): Promise<object> => {
      const { success, reason, remaining, credits } = await site.call("peek", bystanderKey);
      return { success, reason, remaining, credits };
    };
    await site.restart("naming");
    if (isPaid) {
      // Any further charge takes a credit.
      await site.call("setCount", bystanderKey, [allowed]);
      await site.call("topUp", bystanderKey, [10, { carryOver: true, idempotencyKey: "payment" }]);
    }
    const before = await readAccount();
    const naming = nameBystander(this.#ordinary, toRawRequest({ ...request, ...bystander }));
    await this.#sendAll([...naming, ...naming]);
    expect(await readAccount()).toEqual(before);
    // The bystander's own request shows that the test reads the right account.
    await this.#expectBystanderServed();
    expect(await readAccount()).not.toEqual(before);
    if (isPaid) {
      expect(await this.#awaitUsage()).toBe(1);
    }
  }

  /** Usage is reported in order, so the record of the bystander's own request arrives last. */
  #awaitUsage(): Promise<unknown> {
    const read = async (): Promise<unknown> => {
      await this.#site.advance(1_000);
      return (await this.#site.call("usage", this.#case.bystanderKey)).allowed;
    };
    return vi.waitUntil(read, { timeout: 60_000, interval: 200 });
  }
}
