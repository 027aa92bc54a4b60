/** Remembers the plan and the limit of a client's latest request, for `peek`. A charge or a top-up can replace those of the account. */
import type { CommandResult } from "../../protocol/command-result.ts";
import type { StatedLimit } from "../../protocol/messages.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { getLastExpiry } from "./period-quota.ts";

/** Returns true if the row must be stored. */
export function noteRequest(account: Account, request: StatedLimit, now: EpochMs): boolean {
  if (request.keepsLimit === true) {
    return false;
  }

  const previous = account.lastRequest;
  const { plan } = request.rule;
  const limit = request.codeLimit === undefined ? previous?.limit : (request.codeLimit ?? undefined);
  const hasExpired = previous !== describeLastRequest(account, now);
  account.lastRequest = (plan ?? limit) === undefined ? undefined : { plan, limit, at: now };
  return hasExpired || plan !== previous?.plan || limit !== previous?.limit;
}

export function describeLastRequest(
  { lastRequest, policy }: Account,
  now: EpochMs,
): CommandResult["lastRequest"] {
  return lastRequest && getLastExpiry(policy, lastRequest.at) > now ? lastRequest : undefined;
}
