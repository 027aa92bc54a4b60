/** The way of a command to the owner of a key, and of its answer back. */

import type { Env } from "../../coordinator/env.ts";
import { within } from "../../coordinator/timer.ts";
import type { Decoded } from "../../shared/protocol/codec.ts";
import {
  COMMAND_MAX,
  type Command,
  type CommandAction,
  type CommandReply,
  type CommandResult,
  decodeCommandReply,
  encodeCommand,
  type Refusal,
} from "../../shared/protocol/commands.ts";
import { SCHEMA, SCHEMA_MIN } from "../../shared/protocol/schema.ts";
import { gridOf } from "../../shared/rules/grid.ts";
import { ownerName } from "../../shared/rules/owner-name.ts";
import { describeLimit } from "../../shared/rules/policy.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { epochMs, formatDuration } from "../../shared/time.ts";
import { BadRequest, Unavailable } from "./limit-request.ts";
import type { NamedKey } from "./named-keys.ts";

/** An owner's refusals in words. Orders that are wrong by themselves are refused before, with the values that are allowed. */
const REFUSALS: Readonly<Record<Refusal, string>> = {
  "until-passed": "it would have ended before it came to the owner of the key",
  "until-too-far": "it would last longer than the owner of the key allows",
  "limit-too-large": "the limit is more than the owner of the key can count over the rule's window",
};

/** Gives a command to a key's owner. Throws `BadRequest` when it is refused, `Unavailable` when nobody knows. */
export async function command(
  env: Env,
  rule: Rule,
  { hash, tagLo, label, change, limit = "unknown" }: NamedKey,
  action: CommandAction,
): Promise<CommandResult> {
  const described = describeLimit(rule, gridOf(rule, tagLo, epochMs(Date.now())), limit);
  const told = { ...described, change, key: hash, ...(label !== undefined && { label }), action };
  const reply = await say(env, ownerName(rule, hash), told);
  if (reply.ok && !("speaks" in reply.value)) {
    if ("error" in reply.value) throw new BadRequest(REFUSALS[reply.value.error]);
    if (isComplete(reply.value.result, action)) return reply.value.result;
  }
  throw new Unavailable("the owner of the key is of another release; it is replaced within minutes");
}

/**
 * False for an owner of commit `314bc4d`: it does not say whether a cost fits, which would be taken for no, and where the limit is full
 * its `unblock` leaves it full.
 */
function isComplete({ retryAt, found }: CommandResult, action: CommandAction): boolean {
  if (action.kind === "unblock") return found !== undefined;
  return action.kind !== "peek" || action.cost === undefined || retryAt !== undefined;
}

/** Says a command, once more in an older schema if the object speaks no other. */
async function say(env: Env, owner: string, told: Command): Promise<Decoded<CommandReply>> {
  const once = async (schema: number) => {
    // A stub can stay broken after an error: every call takes a new one.
    const call = () => env.KEY_OWNER.getByName(owner).command(encodeCommand(told, schema));
    return decodeCommandReply(await inTime("the owner of the key", call));
  };
  const reply = await once(SCHEMA);
  const speaks = reply.ok && "speaks" in reply.value ? reply.value.speaks : SCHEMA;
  return speaks < SCHEMA && speaks >= SCHEMA_MIN ? once(speaks) : reply;
}

/** The answer of a call to an object, waited for no longer than a person would. Throws `Unavailable`. */
export async function inTime<T>(whom: string, call: () => Promise<T>): Promise<T> {
  let answer: T | undefined;
  try {
    answer = await within(call(), COMMAND_MAX);
  } catch (error) {
    console.warn(JSON.stringify({ event: "call-failed", error: String(error) }));
  }
  if (answer !== undefined) return answer;
  throw new Unavailable(
    `${whom} could not be reached within ${formatDuration(COMMAND_MAX)}${SAFE_TO_REPEAT}`,
  );
}

const SAFE_TO_REPEAT = "; what was asked may have been done or not, and can be repeated";

/**
 * Marks a call that is not idempotent: if its outcome is unknown, the error warns against repeating it.
 * @param risk what a repeat could cause
 */
export async function forbidRepeat<T>(call: Promise<T>, risk: string): Promise<T> {
  try {
    return await call;
  } catch (error) {
    if (!(error instanceof Unavailable)) throw error;
    const cause = error.message.replace(SAFE_TO_REPEAT, "");
    throw new Unavailable(`${cause}. The call may have taken effect. Do not repeat it: ${risk}`, false);
  }
}
