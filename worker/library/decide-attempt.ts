/**
 * Decides an attempt in this Worker. It is counted as `limitAll` counts a call. Its reservations then stay open, and are
 * renewed and settled as those of a middleware are (`../http/settle.ts`).
 */
import { RequestContext } from "../http/request-context.ts";
import { completeResult } from "../http/response.ts";
import { settleAttempt, settleUnknownOutcome, trackReservations } from "../http/settle.ts";
import { limit } from "../operations/operations.ts";
import { type CallSession, countAsOrdinary } from "./arguments.ts";
import type { DecidedAttempt } from "./attempt.ts";
import type { Engine } from "./engine.ts";
import { parseKeys } from "./keys-by-rule.ts";
import type { RequestOption } from "./types.ts";

export interface LocalAttempt extends DecidedAttempt {
  /** Charges the reserved costs, because the outcome will never be known. It does nothing after `settle`. */
  readonly abandon?: () => void;
}

export async function decideAttempt(
  engine: Engine,
  keys: unknown,
  options: RequestOption,
): Promise<LocalAttempt> {
  const { target, resolve } = parseKeys(keys, options);

  const decide = async (session: CallSession): Promise<LocalAttempt> => {
    const calls = resolve(session);
    for (const call of calls) {
      countAsOrdinary(session, call);
    }

    const outcome = await limit({ ...session, isAttempt: true }, calls);
    const { result, decision } = outcome;
    if (!result.success) {
      return { rejection: completeResult(outcome, session) };
    }
    if (decision?.reservedCharges === undefined) {
      return {};
    }

    // Only the request's signal is read, so an attempt without a client gets one that is never aborted.
    const { request = new Request("http://attempt/"), env, config, background } = session;
    const context = new RequestContext(request, env, config, background);
    context.decision = decision;
    trackReservations(context);
    return {
      settle: (status) => settleAttempt(context, status),
      abandon: () => settleUnknownOutcome(context),
    };
  };

  return engine.run(target, decide, true);
}
