/** The errors of direct calls. The HTTP API and `createLimiter` translate them for their callers. */
import { parseMissingPluginError } from "../../shared/protocol/missing-plugin.ts";

/** The call is invalid, so a retry will not help. `code` is machine-readable, and `message` is for people. */
export class BadRequest extends Error {
  readonly code: "bad-request" | "unknown-rule";

  constructor(message: string, code: BadRequest["code"] = "bad-request") {
    super(message);
    this.name = "BadRequest";
    this.code = code;
  }
}

/** The call needs a plug-in that the Worker or its Durable Objects lack. The message names the import. */
export class MissingPlugin extends BadRequest {}

/** The call needs a part of the configuration that has a mistake. Unlike after an invalid argument, a caller may fail open. */
export class InvalidConfig extends Error {
  readonly code = "invalid-config";

  constructor(problems: readonly string[]) {
    super(`the limiter is not configured: ${problems.join("; ")}`);
    this.name = "BadRequest";
  }
}

/** Throws `MissingPlugin` if a Durable Object failed because it lacks a plug-in. */
export function throwIfPluginMissing(error: unknown): undefined {
  const message = parseMissingPluginError(error);
  if (message !== undefined) {
    throw new MissingPlugin(message);
  }
}

/** A Durable Object was unreachable or too slow, so the call may or may not have taken effect. */
export class Unavailable extends Error {
  readonly code = "unavailable";
  /** False if repeating the call could apply it twice. */
  readonly repeatable: boolean;

  constructor(message: string, repeatable = true) {
    super(message);
    this.name = "Unavailable";
    this.repeatable = repeatable;
  }
}

export const OTHER_RELEASE = "the key's owner runs another release; retry in a few minutes";
