/** Lets a usage report without `anchor` follow the billing day that the client's owner has stored. */
import { Unavailable } from "../engine/errors.ts";
import type { Call, Scope } from "./call.ts";
import { listCandidates } from "./keys/candidates.ts";
import { peekInUse } from "./operations.ts";

interface RangeOptions {
  readonly anchor?: unknown;
  readonly at?: unknown;
  readonly from?: unknown;
  readonly to?: unknown;
  readonly by?: unknown;
}

export interface StoredAnchor {
  readonly anchor?: number;
  /** The start of the current period, which is short after a change of the anchor. */
  readonly from?: unknown;
  /** Set if the anchor is unknown. */
  readonly incomplete?: string;
}

/** Returns the options to add to a report, if its periods depend on an anchor that it does not state. */
export async function findStoredAnchor(
  scope: Scope,
  call: Call,
  { anchor, at, from, to, by }: RangeOptions,
  isLookup?: boolean,
): Promise<StoredAnchor> {
  const candidates = listCandidates(scope, call, isLookup).filter(
    ({ isValid, rule }) => isValid && rule.calendar,
  );
  const hasOwnRange = from !== undefined && to !== undefined && by !== "period";
  if (candidates.length === 0 || hasOwnRange || (anchor ?? at) !== undefined) {
    return {};
  }

  try {
    const { account } = (await peekInUse(scope, candidates)).outcome;
    return account?.anchor === undefined
      ? {}
      : {
          anchor: account.anchor,
          from: (from ?? to) === undefined ? (account.usageStart ?? account.periodStart) : from,
        };
  } catch (error) {
    if (error instanceof Unavailable) {
      return { incomplete: "the key's owner is unreachable, so its anchor is unknown" };
    }
    throw error;
  }
}
