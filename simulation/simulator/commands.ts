/** Schedules an operator's manual commands at random times. A command without a reply is retried. */
import type { CommandAction } from "../../shared/protocol/commands.ts";
import { epochMs } from "../../shared/time.ts";
import { drawBelow, type Random } from "../tools/random.ts";
import type { LiftKind, Plan } from "./plan.ts";
import type { World } from "./world.ts";

/** The number of commands in a trial, and the number of additional overrides. */
const TIMES = 8;
const OVERRIDES = 3;
/** The maximum durations of a ban and of an override. */
const BLOCK_MS = 4_000;
const OVERRIDE_MS = 8_000;
/** A quarter of the override commands remove the override. The others set up to twice the rule's limit. */
const REMOVAL_RATE = 0.25;
const OVERRIDE_FACTOR_MAX = 2;
/** The timeout of a command, and the number of attempts. */
const TIMEOUT_MS = 1_000;
const ATTEMPTS = 3;

/**
 * @param random a stream that is used for nothing else
 * @param overrides a separate stream for the overrides
 */
export function command(
  world: World,
  plan: Plan,
  from: number,
  random: Random,
  overrides: Random,
  lift: LiftKind,
): void {
  const kinds = ["reset", "reset", "block", lift] as const;
  for (let time = 0; time < TIMES; time += 1) {
    const at = from + random() * plan.lengthMs;
    const kind = kinds[drawBelow(random, kinds.length)] ?? "reset";
    const until = epochMs(Math.ceil(at + random() * BLOCK_MS));
    const action: CommandAction = kind === "block" ? { kind, until } : { kind };
    schedule(at, random, () => action);
  }
  for (let time = 0; time < OVERRIDES; time += 1) {
    const at = from + overrides() * plan.lengthMs;
    const until = epochMs(Math.ceil(at + overrides() * OVERRIDE_MS));
    const isRemoval = overrides() < REMOVAL_RATE;
    const part = overrides();
    schedule(at, overrides, (rule) => {
      const limit = 1 + Math.floor(part * OVERRIDE_FACTOR_MAX * (plan.rules[rule]?.limit ?? 1));
      return isRemoval ? { kind: "override", limit: null } : { kind: "override", limit, until };
    });
  }

  /** Draws the place, the rule and the client of a command. */
  function schedule(at: number, from: Random, actionUnder: (rule: number) => CommandAction): void {
    const place = drawBelow(from, plan.places.length);
    const rule = drawBelow(from, plan.rules.length);
    const client = plan.clients[drawBelow(from, plan.clients.length)] ?? "";
    world.scheduler.at(at, () => {
      world.tally.faults.command += 1;
      sendWithRetries(ATTEMPTS, (end) => world.command(place, rule, client, actionUnder(rule), end));
    });
  }

  function sendWithRetries(tries: number, send: (end: () => void) => void): void {
    let over = tries === 0;
    if (over) {
      return;
    }
    send(() => {
      over = true;
    });
    world.scheduler.after(TIMEOUT_MS, () => {
      if (!over) {
        sendWithRetries(tries - 1, send);
      }
    });
  }
}
