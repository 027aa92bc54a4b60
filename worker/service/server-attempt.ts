/** One `limiter.attempt` of the application, in the limiter's Worker. */
import type { LocalAttempt } from "../library/decide-attempt.ts";
import { type AttemptVerdict, type FirstReply, type MethodResult, UNCOUNTED } from "./protocol.ts";
import { FIRST_HOLD_MS, Session } from "./session.ts";

/** @param decide its value is a `LocalAttempt`. It never rejects. */
export async function serveAttempt(
  decide: (session: Session<AttemptVerdict>) => Promise<MethodResult>,
): Promise<FirstReply<AttemptVerdict>> {
  const session = new Session<AttemptVerdict>();
  let attempt: LocalAttempt | undefined;
  let isDisposed = false;

  const toVerdict = (result: MethodResult): AttemptVerdict => {
    if (result.kind === "threw") {
      return result;
    }
    attempt = result.value as LocalAttempt;
    if (attempt.rejection !== undefined) {
      return { kind: "returned", value: attempt.rejection };
    }

    if (isDisposed) {
      attempt.abandon?.();
    }
    return attempt.settle ? { kind: "allowed", needsResponse: true, isReserved: true } : UNCOUNTED;
  };

  const reply = await session.start(decide(session).then(toVerdict), FIRST_HOLD_MS);
  const hasFurtherSteps = reply.kind === "pending" || (reply.kind === "allowed" && reply.needsResponse);
  if (!hasFurtherSteps) {
    return reply;
  }

  const next = session.createNext(
    {
      async finish(head) {
        attempt?.settle?.(head?.status);
        return { headers: [] };
      },
    },
    () => {
      isDisposed = true;
      attempt?.abandon?.();
    },
  );
  return { ...reply, next };
}
