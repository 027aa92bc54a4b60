/**
 * Keys that a caller names, instead of having them read from a request: finds the client of a rule that is meant, and counts
 * its requests in this isolate. `command.ts` asks the client's owner.
 */
import { type Decision, type Quota, uncounted } from "../../shared/isolate/decision.ts";
import { type KeyMessage, tagOf } from "../../shared/keys/key.ts";
import type { RuleChange } from "../../shared/protocol/change.ts";
import type { RequestLimit } from "../../shared/protocol/limit.ts";
import type { KeyHash } from "../../shared/protocol/policy.ts";
import { quote } from "../../shared/quote.ts";
import { listed } from "../../shared/rules/lists.ts";
import { type Counting, type KeyNamed, type NamedPart, named } from "../../shared/rules/requested.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { epochMs } from "../../shared/time.ts";
import type { ClientConnection, Limiter } from "../limiter.ts";
import type { Background } from "../owners/courier.ts";
import { BadRequest, HASH } from "./limit-request.ts";

/** A request of a key that a caller names. */
export interface NamedRequest {
  /** The rule's. */
  readonly index: number;
  /** Any text but the empty one. */
  readonly key: string;
  readonly cost: number;
}

/** A client that a caller named, as its owner knows it. */
export interface NamedKey {
  readonly hash: KeyHash;
  /** The lower half of the key's tag: where the client's windows begin. */
  readonly tagLo: number;
  /** The key as people are shown it; `undefined` where only hashes are shown. */
  readonly label: string | undefined;
  /** The newest change of its rule, of which its owner may not have heard. */
  readonly change?: RuleChange | undefined;
  /** The limit of the request that the command is for; `unknown` if missing. */
  readonly limit?: RequestLimit;
}

/** The client of a hash as people are shown it. */
export function keyOfHash(hash: string): NamedKey {
  if (!HASH.test(hash))
    throw new BadRequest(`found hash ${quote(hash)}; allowed are 32 hex digits, as a key is shown by`);
  return { hash, tagLo: tagOf(hash).lo, label: undefined };
}

export class NamedKeys {
  readonly #limiter: Limiter;
  readonly #background: Background;
  readonly #connection: ClientConnection | undefined;

  /** @param background of the call that names the keys */
  constructor(limiter: Limiter, background: Background, connection?: ClientConnection) {
    this.#connection = connection;
    this.#limiter = limiter;
    this.#background = background;
  }

  /**
   * Whether a rule's lists admit a key or refuse it, whatever its count, as they do a client's requests. `undefined` if the
   * count decides.
   */
  admits(index: number, key: string): boolean | undefined {
    const { rules, noRules } = this.#limiter;
    const admits = listed(rules[index] as Rule, key);
    return admits === false ? noRules.refusing(index).refusedBy === undefined : admits;
  }

  /** The same for calls that only an owner decides. Owners know of no modes, so a rule that was changed to deny nobody admits here. */
  admitsUnasked(index: number, key: string): boolean | undefined {
    return this.#limiter.clients.modes[index] ? true : this.admits(index, key);
  }

  changeOf(index: number): RuleChange | undefined {
    return this.#limiter.clients.allowances[index]?.heard;
  }

  /** Decides a request of several keys: all of the rules admit it, or none counts it. */
  async decide(asked: readonly NamedRequest[]): Promise<Decision> {
    const { rules, countings, noRules } = this.#limiter;
    const parts = new Map<number, NamedPart>();
    let set = noRules;
    // `RuleSet.and` wants rules in their order.
    for (const { index, key, cost } of asked.toSorted((a, b) => a.index - b.index)) {
      const found = (countings[index] as Counting).keyNamed(key) as KeyNamed;
      parts.set(index, { ...found, cost, limit: this.#getLimit(index) });
      const admits = this.admits(index, key);
      if (admits === undefined) set = set.and(index);
      else if (!admits) set = set.refusing(index);
    }
    const now = epochMs(Date.now());
    const decision = await this.#limiter.decideUnder(
      set,
      named(parts),
      now,
      this.#background,
      this.#connection,
    );
    if (decision === undefined) return uncounted(rules[asked[0]?.index ?? 0] as Rule, true);
    if (decision.held === undefined) return decision;
    // There is no answer to wait for. A place under a rule on calls at once is free again; anything else was used.
    return this.#limiter.charge(
      decision,
      ({ atOnce }, held) => (atOnce === true ? 0 : held),
      this.#background,
    );
  }

  /**
   * The client that is meant; `undefined` for a key that no client can have.
   * @param isCounted true to count the key, for which any text will do; false to look for a client
   */
  find(index: number, key: string, isCounted: boolean): NamedKey | undefined {
    const { countings, clients, shown } = this.#limiter;
    const counting = countings[index];
    const found = isCounted ? counting?.keyNamed(key) : counting?.keyMeant(key);
    const hasher = clients.hashers[index];
    if (found === undefined || hasher === undefined) return undefined;
    const hash = hasher.hash(found.key);
    return {
      hash,
      tagLo: hasher.lo,
      label: shown.label(found.text),
      change: this.changeOf(index),
      limit: isCounted ? this.#getLimit(index) : "unknown",
    };
  }

  /** A caller can name a plan, but not a number. Without a plan, the client keeps the number that the Worker's code gave it last. */
  #getLimit(index: number): RequestLimit {
    return this.#limiter.rules[index]?.sharesId === true ? "rule" : "unknown";
  }

  /** The keys that `find` takes to look for a client, for people. */
  allowed(index: number): string | undefined {
    return this.#limiter.countings[index]?.keysAllowed;
  }

  /**
   * Gives back cost that was admitted here and that no owner knows of. Returns what the client has then; `undefined`, with
   * nothing given back, if that is for the owner to do.
   */
  takeBack(index: number, hash: KeyHash, cost: number): Quota | undefined {
    const { hi, lo } = tagOf(hash);
    return this.#limiter.clients.takeBack(index, hi, lo, cost, epochMs(Date.now()));
  }

  /** The name that collectors of usage have for a key; `undefined` for a key that is none, and under rules that keep no usage. */
  usageKey(index: number, key: string): string | undefined {
    const { rules, countings } = this.#limiter;
    const found = rules[index]?.usage && (countings[index]?.keyMeant(key) ?? this.#metered(index, key));
    return found && this.#limiter.usage?.keyOf(index, found.key);
  }

  /** Reports this isolate's usage so far apart from later usage. */
  cutUsage(): void {
    this.#limiter.usage?.cut(Math.floor(Date.now()));
  }

  /** Adds what a client used elsewhere, whatever its limit. */
  record(index: number, key: string, amount: number): void {
    const { usage, shown } = this.#limiter;
    const found = this.#metered(index, key);
    if (found === undefined) return;
    usage?.record(index, found.key, shown.label(found.text), amount, epochMs(Date.now()));
    this.#limiter.tellLeft(epochMs(Date.now()), this.#background);
  }

  #metered(index: number, key: string): { readonly key: KeyMessage; readonly text: string } | undefined {
    const { rules, countings } = this.#limiter;
    return rules[index]?.usage === true ? countings[index]?.keyNamed(key) : undefined;
  }
}
