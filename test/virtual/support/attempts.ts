/** A login that calls `limiter.attempt`, in one Worker or through `connectLimiter`. */
import type { AttemptResult, Limiter } from "../../../presets/library.ts";
import type { Scope } from "./deployment.ts";

export const SETUPS = ["embedded", "service"] as const;

type Exchange = (...args: unknown[]) => Promise<unknown>;

/** Returns the limiter, or a client of it. Both sides of the service share an isolate. */
export function setUpLimiter(
  setup: (typeof SETUPS)[number],
  { createLimiter, load, env, rules }: Scope,
): Limiter {
  const served = createLimiter({ rules });
  if (setup === "embedded") {
    return served;
  }

  const { connectLimiter, serveLimiter } = load("service");
  const entrypoint = new (serveLimiter(served))({ waitUntil() {} } as never, env as never) as object;
  const exchange: Exchange = (...args) => (entrypoint as { exchange: Exchange }).exchange(...args);
  return connectLimiter({ env: { LIMITER: { exchange } } }) as Limiter;
}

/** `/?email=ann&password=right&ms=50` responds with "in", "wrong", "threw" or the reason of the rejection. */
export function createLogin(setup: (typeof SETUPS)[number], scope: Scope) {
  const limiter = setUpLimiter(setup, scope);
  const checks = { started: 0 };

  async function logIn(keys: object, password: string | null, request?: Request, ms = 50): Promise<string> {
    const check = async (): Promise<boolean> => {
      checks.started += 1;
      await scope.sleep(ms);
      if (password === "throw" || password === "outage") {
        throw new RangeError("database");
      }
      return password === "right";
    };

    const options = { request, ...(password === "outage" && { failedWith: () => false }) };
    let result: AttemptResult<boolean>;
    try {
      result = await limiter.attempt(keys as never, check, { failed: (isRight) => !isRight, ...options });
    } catch (error) {
      if (error instanceof RangeError) {
        return "threw";
      }
      throw error;
    }
    return result.rejection?.reason ?? (result.value ? "in" : "wrong");
  }

  async function fetch(request: Request): Promise<Response> {
    const query = new URL(request.url).searchParams;
    const keys = { ip: request, account: query.get("email") ?? undefined };
    return new Response(await logIn(keys, query.get("password"), undefined, Number(query.get("ms") ?? 50)));
  }

  return { limiter, checks, logIn, fetch };
}
