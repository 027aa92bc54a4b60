/** A simulated client that records its requests and their results, and detects false rejections. */
import type { Rule } from "../../shared/rules/rule.ts";
import { drawBelow, seededRandom, seedFor } from "../tools/random.ts";
import { readRules } from "../tools/read-rules.ts";
import { createExactCount, type ExactCount } from "./exact-count.ts";
import type {
  ClientResponse,
  ClientWorld,
  ClientWorldOptions,
  OpenClientWorld,
  RequestOptions,
} from "./world.ts";

export interface AllowedRequest {
  /** When the request arrived, and when it was allowed. */
  readonly arrivedAt: number;
  readonly allowedAt: number;
  readonly cost: number;
}

/** A request may reserve quota until it is decided. */
interface PendingRequest {
  readonly cost: number;
  isAdmitted: boolean;
}

/** The client's record for one rule. */
interface RuleRecord {
  readonly exact: ExactCount;
  /** The requests that are not decided yet. */
  readonly inFlight: Set<PendingRequest>;
}

/** The state of one rule when a request was rejected although it fitted. */
interface RejectionState {
  /** The quota that would have remained after the request. */
  readonly spare: number;
  /** The client's other requests that were in flight. */
  readonly others: readonly PendingRequest[];
}

export class Client {
  readonly world: ClientWorld;
  readonly name: string;
  /** In the order in which they were allowed. */
  readonly admitted: AllowedRequest[] = [];
  requests = 0;
  denied = 0;
  /** For each such rejection, the state of each of the request's rules. */
  readonly #denials: (readonly RejectionState[])[] = [];
  /** The wait in ms of each request that had to wait. */
  readonly waits: number[] = [];
  readonly #records: readonly RuleRecord[];
  readonly #allRules: readonly number[];

  constructor(world: ClientWorld, rules: readonly Rule[], name = "203.0.113.9") {
    this.world = world;
    this.name = name;
    this.#records = rules.map((rule) => ({ exact: createExactCount(rule), inFlight: new Set() }));
    this.#allRules = rules.map((_, index) => index);
  }

  /** The rejected requests that fitted, even together with all concurrent requests that were allowed later. */
  get falseRejections(): number {
    const didFit = ({ spare, others }: RejectionState): boolean =>
      others.reduce((left, { cost, isAdmitted }) => (isAdmitted ? left - cost : left), spare) >= 0;
    return this.#denials.filter((states) => states.every(didFit)).length;
  }

  /** The number of requests that waited for an owner. */
  get waited(): number {
    return this.waits.length;
  }

  get longestWaitMs(): number {
    return this.waits.reduce((longest, wait) => Math.max(longest, wait), 0);
  }

  /** Returns the earliest time at which the cost fits under all rules, if nothing else is allowed. */
  fitsFrom(cost: number): number {
    return Math.max(...this.#records.map(({ exact }) => exact.fitsFrom(cost)));
  }

  /** Sends a request to isolate `at`, without advancing the time. */
  send(
    at: number,
    requestOptions: RequestOptions = {},
    done: (response: ClientResponse) => void = () => {},
  ): void {
    const { world } = this;
    const { cost = 1, rules = this.#allRules } = requestOptions;
    const records = rules.map((index) => this.#records[index] as RuleRecord);
    const arrivedAt = world.now;
    this.requests += 1;
    const pending: PendingRequest = { cost, isAdmitted: false };
    for (const { inFlight } of records) {
      inFlight.add(pending);
    }
    world.request(at, { ...requestOptions, client: this.name }, (response) => {
      const { now } = world;
      pending.isAdmitted = response.admitted;
      for (const { inFlight } of records) {
        inFlight.delete(pending);
      }
      if (response.waited) {
        this.waits.push(now - arrivedAt);
      }
      if (response.admitted) {
        this.admitted.push({ arrivedAt, allowedAt: now, cost });
        for (const { exact } of records) {
          exact.admit(cost, now);
        }
      } else {
        this.denied += 1;
        const states = records.map(({ exact, inFlight }) => ({
          spare: exact.getRemaining(now) - cost,
          others: [...inFlight],
        }));
        if (states.every(({ spare }) => spare >= 0)) {
          this.#denials.push(states);
        }
      }
      done(response);
    });
  }

  /** Sends a request to isolate `at`, and advances the time until it is decided. */
  sendAndWait(at: number, requestOptions: RequestOptions = {}): ClientResponse {
    let response: ClientResponse | undefined;
    this.send(at, requestOptions, (received) => {
      response = received;
    });
    while (response === undefined) {
      if (!this.world.step()) {
        throw new Error("a request was never decided");
      }
    }
    return response;
  }
}

/** Every request is decided within this time. */
export const DRAIN_MS = 3_000;

/** Sets up a scenario: the world, its parsed rules, a client and a random generator. */
export function setUpScenario(open: OpenClientWorld, options: ClientWorldOptions) {
  const world = open(options);
  const rules = readRules(options.rules);
  const random = seededRandom(seedFor(options.seed, "client"));
  const drawIsolate = (): number => drawBelow(random, options.isolates.length);
  return { world, rules, random, drawIsolate, client: new Client(world, rules) };
}
