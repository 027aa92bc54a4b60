/** Changes by hand leave one line in the log, where keys stand as hashes, and one on the live page. */
import type { AccountState } from "./answers.ts";
import { BadRequest } from "./limit-request.ts";

export interface ManualChange {
  /** The caller: `service-binding`, or a token by the beginning of its hash. */
  readonly by: string;
  /** The person's name, if the call gives one. Nobody checks it. */
  readonly who?: string;
  /** The kind of change: `reset`, `block`, `unblock`, `override`. */
  readonly what: string;
  readonly rule: string;
  /** The key's hash. */
  readonly key: string;
  /** Of a block or an override: for how long. */
  readonly seconds?: number;
  readonly limit?: number | null;
  /** Of several clients at once: how many were reached. Their key says what they have in common. */
  readonly clients?: number;
}

/** The parts of an order that stand in the log: for how long, and which limit. */
export function told(order: unknown): Pick<ManualChange, "seconds" | "limit"> {
  const { seconds, limit } = (order ?? {}) as { seconds?: unknown; limit?: unknown };
  return {
    ...(typeof seconds === "number" && { seconds }),
    ...(typeof limit === "number" && { limit }),
  };
}

/**
 * Makes a change and says so: also where nobody knows whether it was made, as when its owner does not answer. A call
 * that is refused as wrong changes nothing, and leaves no line.
 *
 * @param change its key is looked up only when there is something to say
 * @param tell told of the change, and how the client's key is shown
 */
export async function logged(
  change: () => ManualChange,
  act: () => Promise<readonly AccountState[]>,
  tell: (change: ManualChange, shown: string | undefined) => void,
): Promise<readonly AccountState[]> {
  try {
    const done = await act();
    write(change(), "done");
    tell(change(), done[0]?.key);
    return done;
  } catch (error) {
    if (!(error instanceof BadRequest)) write(change(), "unknown");
    throw error;
  }
}

/** @param change of a rule it has no key, and fields of its own */
export function write(
  change: Omit<ManualChange, "key"> & { readonly plan?: string | undefined },
  outcome: "done" | "unknown",
): void {
  console.log(JSON.stringify({ event: "audit", at: new Date().toISOString(), ...change, outcome }));
}
