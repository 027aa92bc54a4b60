/** One isolate's core in this process, and the loop in which it and other limiters are called. */
import { ClientStore } from "../../shared/isolate/clients.ts";
import type { Decision } from "../../shared/isolate/decision.ts";
import { RequestDecider } from "../../shared/isolate/request-decider.ts";
import { KeyHasher } from "../../shared/keys/key.ts";
import type { Announcement } from "../../shared/protocol/messages.ts";
import type { KeyHash } from "../../shared/protocol/policy.ts";
import type { RequestAttributes } from "../../shared/request/attributes.ts";
import { compileMatcher } from "../../shared/rules/match.ts";
import { KeyExtractor, ParsedRequest } from "../../shared/rules/request-key.ts";
import { formatProblem, parseRules, type Rule } from "../../shared/rules/rule.ts";
import { RuleSet } from "../../shared/rules/rule-set.ts";
import { durationMs, epochMs } from "../../shared/time.ts";
import { flat, LIMIT, WINDOW_S } from "./addresses.ts";
import type { Variant } from "./interleave.ts";

export const SECRET: Uint32Array = new Uint32Array([1, 2, 3, 4, 5, 6, 7, 8]);
export const WHERE = { isolate: "0123456789abcdef", seed: 0x51ed270b, pop: "LHR" } as const;

/** @param parse of another release */
export function readRules(written: readonly object[], parse = parseRules): readonly Rule[] {
  const parsed = parse(written);
  if (!parsed.ok) throw new Error(parsed.problems.map(formatProblem).join("; "));
  return parsed.rules;
}

/** An owner's news that a client is full for a minute. */
export function fullNews(key: KeyHash, { version }: Rule): Announcement {
  const minute = durationMs(60_000);
  return { key, ruleVersion: version, epoch: 1, version: 1, claimedMs: minute, fullMs: minute, recall: [] };
}

/** What a request's head is to the limiter; its address is set for each. */
class Head implements RequestAttributes {
  readonly method = "GET";
  readonly hostname = "example.com";
  readonly pathname = "/";
  client: string | null = null;
  readonly country = undefined;
  readonly asn = undefined;
  readonly header = (): undefined => undefined;
  readonly cookie = (): readonly string[] => [];
  readonly query = (): readonly string[] => [];
}

/** A decision on a request of an address; undefined if it has to wait. */
export type Decide = (address: string) => Decision | undefined;

export interface Ours {
  readonly clients: ClientStore;
  /** What `Limiter.decide` does, by and large, between a request's header and its decision. */
  readonly decide: Decide;
  /** The same without matching rules and reading the clock. */
  readonly decideAlone: Decide;
  block(address: string): void;
}

export function ours(): Ours {
  const rules = readRules([{ name: "bench", limit: LIMIT, threshold: LIMIT, window: `${WINDOW_S}s` }]);
  const hasher = new KeyHasher(SECRET, (rules[0] as Rule).version);
  const clients = new ClientStore({ ...WHERE, rules, hashers: [hasher] });
  const requests = new RequestDecider(clients, { enforce: true });
  const requested = new ParsedRequest(rules.map((rule) => new KeyExtractor(rule)));
  const [match, set, head] = [compileMatcher(rules), RuleSet.empty(rules).withRule(0), new Head()];
  const start = epochMs(Date.now());
  const read = (address: string): ParsedRequest => {
    head.client = address;
    return requested.read(head, 1);
  };
  return {
    clients,
    decide(address) {
      const outcome = requests.decide(match(head, read(address).client), requested, epochMs(Date.now()));
      return outcome.kind === "decided" ? outcome : undefined;
    },
    decideAlone(address) {
      const outcome = requests.decide(set, read(address), start);
      return outcome.kind === "decided" ? outcome : undefined;
    },
    block(address) {
      clients.onAnnouncement(fullNews(hasher.hash(read(address).getKey(0)), rules[0] as Rule), start, 0);
    },
  };
}

/** How often each client comes in one run. */
export const PASSES = 5;
/** Clients in one call of `callBlock`. */
const BLOCK = 100;

export type Count = (address: string) => unknown;

/**
 * A loop that is called often, with many functions: it is compiled as it is, and what it calls by itself, as in a
 * Worker. A loop that is one variant's would be compiled anew, around what it calls, in the midst of each run.
 */
function callBlock(addresses: readonly string[], from: number, count: Count): void {
  const to = Math.min(addresses.length, from + BLOCK);
  for (let at = from; at < to; at++) count(addresses[at] as string);
}

export function callEach(addresses: readonly string[], count: Count, passes = PASSES): void {
  for (let pass = 0; pass < passes; pass++)
    for (let from = 0; from < addresses.length; from += BLOCK) callBlock(addresses, from, count);
}

/**
 * Counts every client in order, `PASSES` times over. Each variant has texts of its own: one that is used as
 * the name of a property becomes another kind of string, whose characters are slow to read.
 */
export function returning(name: string, clients: readonly string[], count: Count, call = callEach): Variant {
  const addresses = clients.map(flat);
  return { name, operations: PASSES * addresses.length, run: () => call(addresses, count) };
}
