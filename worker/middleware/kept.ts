/**
 * Finds the limiter of a middleware. One that a module makes lives as long as its isolate. But people also make one in a handler, where
 * `env` is at hand: `app.use((c, next) => rateLimiter({ … })(c, next))`. If that limiter ended with its request, each request would begin to
 * count anew, and nobody would be denied. So the first limiter is kept for all middlewares with the same options.
 */
import type { Env } from "../../coordinator/env.ts";
import type { TableSize } from "../../shared/isolate/quiet-table.ts";
import { isSecretBinding } from "../../shared/rules/variable-kinds.ts";
import { VARIABLES } from "../../shared/rules/variables.ts";
import { Configuration } from "../config.ts";
import { reportOnce } from "./misplaced.ts";
import { optionProblems } from "./options.ts";

/** More than a site has. The first has room for as many clients as any limiter, and the others take 1.3 MB each at most. */
const KEPT_MAX = 16;
const SMALL: TableSize = { sets: 4_096 };

/** The parts of `env` that a limiter reads. Handlers may be given another copy of it each time. */
const READ = [
  ...Object.keys(VARIABLES),
  "RULES",
  "RULE_IDS",
  "KEY_SECRET",
  "CORS_ORIGINS",
  "TRUSTED_PROXIES",
  "KEY_OWNER",
] as (keyof Env)[];

interface KeptLimiters {
  readonly env: Env;
  /** By the text of their options, the one that was used last at the end. */
  readonly limiters: Map<string, Configuration>;
}

/** An isolate has one `env`; only tests give it several. */
let kept: KeptLimiters | undefined;

/** Functions are asked by each middleware itself: to the limiter it matters that there is one. `undefined` for what is no JSON. */
function textOf(options: object): string | undefined {
  try {
    return JSON.stringify(options, (_, value: unknown) => (typeof value === "function" ? "function" : value));
  } catch {
    return undefined;
  }
}

function configurationOf(options: object, table?: TableSize): Configuration {
  const hasApi = "livePage" in options && options.livePage !== undefined;
  return new Configuration({
    ...options,
    hasApi,
    unread: ["ORIGIN", "ASSETS", ...(hasApi ? [] : ["ADMIN_TOKEN", "VIEW_TOKEN", "API_PREFIX"])],
    problems: optionProblems(options),
    ...(table !== undefined && { table }),
  });
}

/** Tracing libraries wrap a binding again for each request. That must not start a new limiter with empty counters. */
const isSameValue = (a: unknown, b: unknown): boolean =>
  a === b || (isSecretBinding(a) && isSecretBinding(b));

/** Finds the limiter once there are bindings. */
export function configurationFor(options: object): (env: Env) => Configuration {
  // While modules are read the clock stands at 0.
  let own = Date.now() === 0 ? configurationOf(options) : undefined;
  return (env) => {
    own ??= keptIn(env, options);
    return own;
  };
}

function keptIn(env: Env, options: object): Configuration {
  if (kept === undefined || READ.some((name) => !isSameValue(env[name], kept?.env[name])))
    kept = { env, limiters: new Map() };
  const { limiters } = kept;
  const text = textOf(options);
  // The log says what is wrong with it.
  if (text === undefined) return configurationOf(options, SMALL);
  const known = limiters.get(text) ?? configurationOf(options, limiters.size === 0 ? undefined : SMALL);
  limiters.delete(text);
  limiters.set(text, known);
  if (limiters.size > KEPT_MAX) {
    limiters.delete(limiters.keys().next().value as string);
    reportOnce(
      limiters,
      `requests make limiters that say different things, and ${KEPT_MAX} are kept: make each once, outside of the handler`,
    );
  }
  return known;
}
