/** Describes a client's credits. */
import { isForever } from "../../../../shared/forever.ts";
import type { CommandResult } from "../../../../shared/protocol/command-result.ts";
import { formatCount } from "../format.ts";
import { formatTimeOfDay } from "../phrases.ts";

/** `400 left, 100 spent in this period, 50 valid until 14:30`. Returns `undefined` for a client without credits. */
export function describeCredits(account: CommandResult, now: number): string | undefined {
  const { credits, creditsSpent, creditLots: [next] = [] } = account;
  if (credits === undefined) {
    return undefined;
  }
  const facts = [
    credits < 0 ? `${formatCount(-credits)} owed` : `${formatCount(credits)} left`,
    creditsSpent && `${formatCount(creditsSpent)} spent in this period`,
    next &&
      !isForever(next.until) &&
      `${formatCount(next.amount)} valid until ${formatTimeOfDay(next.until, now)}`,
  ];
  return facts.filter(Boolean).join(", ");
}
