/** Runs each command through each entry point. */
import type { FrontEnds } from "../../support/front-ends.ts";

export const LIMIT = 100;
export const ENTRY_POINTS = ["code", "http", "binding", "client", "cli"] as const;
export type EntryPoint = (typeof ENTRY_POINTS)[number];

/** For each command: its route, its fields in the API, its arguments in code, and those in the CLI. */
const COMMANDS = {
  inspect: ["inspect", {}, [], ""],
  block: ["block", { seconds: 600 }, [600], "--for 10m"],
  unban: ["unban", {}, [], ""],
  reset: ["reset", {}, [], ""],
  unblock: ["unblock", {}, [], ""],
  override: ["override", { limit: 0, seconds: 600 }, [0, 600], "--limit 0 --for 10m"],
  removeOverride: ["override", { limit: null }, [], "--end"],
  setCount: ["set-count", { count: LIMIT }, [LIMIT], `${LIMIT}`],
  topUp: ["top-up", { amount: 5 }, [5], "5"],
  refund: ["refund", { cost: 1 }, [], "1"],
} as const;
export type Command = keyof typeof COMMANDS;
export const COMMAND_NAMES = Object.keys(COMMANDS) as Command[];

/** Returns the result as text. An entry point that lacks the command is replaced by the HTTP API. */
export async function runThrough(
  ends: FrontEnds,
  entry: EntryPoint,
  command: Command,
  key: string,
): Promise<string> {
  const [route, fields, args, flags] = COMMANDS[command];
  const body = { rule: "api", key, ...fields };
  if (entry === "cli") {
    const { code, stdout, stderr } = await ends.cli(route, "api", key, ...flags.split(" ").filter(Boolean));
    return code === 0 ? stdout : JSON.stringify({ message: stderr });
  }
  const remote: readonly unknown[] = ["setCount", "topUp", "refund"].includes(command)
    ? [body]
    : ["api", key, ...args];
  const send = (): Promise<unknown> => {
    if (entry === "code" && command !== "unblock") {
      return ends.code(command === "inspect" ? "peek" : command, "api", key, ...args);
    }
    if (entry === "binding") {
      return command === "removeOverride"
        ? ends.binding("override", "api", key, null)
        : ends.binding(command, ...(command === "override" ? ["api", key, fields] : remote));
    }
    if (entry === "client" && command !== "inspect") {
      return Reflect.apply(ends.client[command], ends.client, remote);
    }
    return ends.http(route, body);
  };
  return JSON.stringify(await send());
}

/** True if a result has a warning, or an error about the key. */
export const reportsMiss = (result: string): boolean =>
  /"warning"|Warning: |"(?:message|detail)":"[^"]*\bkey\b/i.test(result);
