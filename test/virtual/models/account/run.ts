/** Runs a program on the virtual platform, and returns what the customer and the application have seen. */
import type { LimitResult, QuotaWarning } from "../../../../presets/library.ts";
import { Deployment, type Isolate, type Rules, type Scope } from "../../support/deployment.ts";
import { getBundle } from "../../support/package.ts";
import {
  DAY,
  formatTime,
  MINUTE,
  type Program,
  REMAINING_LEVELS,
  RULE,
  SECOND,
  type Step,
  type Terms,
  TRIAL_LIMIT,
  type Version,
} from "./program.ts";

/**
 * The fields of one result. `warnings` lists those of `warn_at` that were sent before the next step, and `left70` has the
 * `remaining` of each warning for that level of `warn_remaining`. `receipt` is the id of the first step that returned it.
 */
export type Observation = Readonly<Record<string, unknown>>;

/** A request has its plan, its limit and its anchor in a header. */
function createWorker({ createLimiter, rules }: Scope) {
  const limiter = createLimiter({ rules });
  const readTerms = (request: Request): Terms => JSON.parse(request.headers.get("x-terms") as string);
  const { fetch } = limiter.protect(() => new Response("ok"), "api", {
    key: () => KEY,
    plan: (request) => readTerms(request).plan,
    limit: (request) => readTerms(request).limit,
    ...(rules.api?.algorithm === undefined && { anchor: (request) => readTerms(request).anchor }),
  });
  return { limiter, fetch };
}

type Worker = ReturnType<typeof createWorker>;
type Limiter = Worker["limiter"];

const KEY = "ann";
const SECRETS = [undefined, "first-0123456789abcdef0123456789", "second-0123456789abcdef0123456789"];

function configure({ shape: { plans, ...fields }, secret }: Version, warnsRemaining = false) {
  const limits = {
    ...RULE.limits,
    ...(plans?.trial && { trial: { limit: TRIAL_LIMIT, window: plans.trial } }),
    ...(plans?.pro && { pro: { limit: RULE.limits.pro, window: plans.pro } }),
  };
  const api = { ...RULE, ...fields, limits, ...(warnsRemaining && { warn_remaining: REMAINING_LEVELS }) };
  return {
    rules: { api } as Rules,
    env: { KEY_SECRET: SECRETS[secret], KEY_SECRET_PREVIOUS: SECRETS[secret - 1] },
  };
}

async function withDeployment<Result>(
  options: ConstructorParameters<typeof Deployment<Worker>>[0],
  use: (site: Deployment<Worker>) => Promise<Result>,
): Promise<Result> {
  const site = new Deployment({ ...options, worker: createWorker }, await getBundle(options));
  try {
    return await use(site);
  } finally {
    site.close();
  }
}

/** Returns the end of one of the customer's fixed windows. Under `align: "key"`, only the product knows it. */
export const findWindowEnd = (version: Version, seed: number): Promise<number> =>
  withDeployment({ ...configure(version), seed }, async (site) => {
    const { reset } = await site.startIsolate().limiter.limit("api", KEY);
    return reset;
  });

/** Rounds times to the minute. */
function observeResult(
  result: LimitResult & { receipt?: string },
  at: number,
  receipts: Map<number, string>,
): Observation {
  const { quotas: _, rule: __, source, reset, retryAfter, headers, ...fields } = result;
  const mustWait = retryAfter > 0 && Number.isFinite(retryAfter);
  return {
    ...Object.fromEntries(Object.entries(fields).filter(([, value]) => typeof value !== "function")),
    receipt: [...receipts].find(([, receipt]) => receipt === result.receipt)?.[0],
    headers: JSON.stringify(headers)?.replaceAll(/;t=\d+|"Retry-After":"\d+"/g, ""),
    isFallback: source === "fallback",
    reset: formatTime(reset + 5 * SECOND),
    retry: mustWait ? formatTime(at + (retryAfter + 15) * SECOND) : retryAfter,
  };
}

function call(limiter: Limiter, step: Step, receipts: Map<number, string>): Promise<LimitResult | boolean> {
  const { at: _, isolate: __, fault: ___, ...action } = step;
  switch (action.kind) {
    case "limit":
    case "peek":
    case "refund": {
      const { kind, ...options } = action;
      return limiter[kind]("api", KEY, options);
    }
    case "reserve": {
      const { kind, id, ...options } = action;
      return limiter[kind]("api", KEY, options).then((result) => {
        if (result.receipt !== undefined) {
          receipts.set(id, result.receipt);
        }
        return result;
      });
    }
    case "settle": {
      const receipt = receipts.get(action.id);
      return receipt === undefined ? Promise.resolve(false) : limiter.settle(receipt, action.cost);
    }
    case "charge":
    case "topUp":
    case "setCount": {
      const { kind, amount, ...options } = action;
      return limiter[kind]("api", KEY, amount, options);
    }
    case "buy": {
      const { kind: _kind, amount, ...options } = action;
      return limiter.topUp("api", KEY, amount, { ...options, carryOver: true });
    }
    case "block":
      return limiter.block("api", KEY, action.seconds);
    case "override":
      return limiter.override("api", KEY, action.limit, action.seconds);
    case "forget":
      return limiter.forget("api", KEY).then(({ complete }) => complete);
    case "burst":
    case "deploy":
      throw new Error(`A ${action.kind} is not a call`);
    default:
      return limiter[action.kind]("api", KEY);
  }
}

async function sendBurst(
  isolate: Isolate<Worker>,
  { cost, ...terms }: Terms & { cost: number },
): Promise<number> {
  let served = 0;
  for (let sent = 0; sent < cost; sent += 1) {
    const response = await isolate.fetch("/", { headers: { "x-terms": JSON.stringify(terms) } });
    served += Number((await response.text()) === "ok");
  }
  return served;
}

async function runWithFault(
  site: Deployment<Worker>,
  { kind, fault }: Step,
  run: () => Promise<Observation>,
): Promise<Observation> {
  if (fault === "restart") {
    site.resetObjects("owner");
  }
  // A request whose reply is lost may pass its deadline, and is then decided without its owner.
  const losesReply = fault === "lost-reply" && kind !== "limit" && kind !== "burst" && kind !== "forget";
  const heal = site.network.loseReplies({ from: "isolate", to: "owner", times: Number(losesReply) });
  const observation = await run();
  heal();

  // An idle isolate would keep the usage of its requests until it gets another one.
  if (fault === "collector-outage" && kind !== "limit" && kind !== "burst" && kind !== "reserve") {
    const endOutage = site.network.fail({ to: "collector" });
    await site.advance(15 * SECOND);
    endOutage();
  }
  return observation;
}

/** In a burst, the usage at a warning depends on when the isolate reports. */
function observeWarnings(sent: readonly QuotaWarning[], isBurst: boolean): Observation {
  const listLeft = (wanted: number) =>
    sent.flatMap((warning) =>
      "remaining" in warning && warning.level === wanted ? [isBurst || warning.remaining] : [],
    );
  const warnings = sent
    .filter((warning) => !("remaining" in warning))
    .map(({ level, used, limit }) => (isBurst ? `${level}` : `${level} at ${used} of ${limit}`));
  return {
    warnings: warnings.sort(),
    ...Object.fromEntries(REMAINING_LEVELS.map((level) => [`left${level}`, listLeft(level)])),
  };
}

/** Accompanies a run, step by step. */
export interface Guide {
  /** Returns the step as it is to run. */
  complete(step: Step): Step;
  /** @param until the time up to which the observation has the warnings */
  follow(step: Step, until: number, seen: Observation): void;
}

/** Returns an observation for each step, and then the usage of the whole program. */
export function runProgram(program: Program, guide?: Guide): Promise<Observation[]> {
  const { seed, start, version, warnsRemaining, steps } = program;
  const warnings: QuotaWarning[] = [];
  const send = async (warning: QuotaWarning): Promise<void> => void warnings.push(warning);
  const { rules, env } = configure(version, warnsRemaining);

  return withDeployment({ seed, start, rules, env: { ...env, WARN_QUEUE: { send } } }, async (site) => {
    const observations: Observation[] = [];
    const receipts = new Map<number, string>();
    let isolates: Isolate<Worker>[] = [];
    const getIsolate = (index: number) => (isolates[index] ??= site.startIsolate(["LHR", "ORD"][index]));
    const getLimiter = (index: number): Limiter => getIsolate(index).limiter;

    async function observe(step: Step): Promise<Observation> {
      if (step.kind === "deploy") {
        isolates = [];
        await site.redeploy(configure(step, warnsRemaining));
        return {};
      }
      if (step.kind === "burst") {
        return { served: await sendBurst(getIsolate(step.isolate), step) };
      }
      try {
        const result = await call(getLimiter(step.isolate), step, receipts);
        return typeof result === "boolean" ? { result } : observeResult(result, step.at, receipts);
      } catch (error) {
        return { error: (error as Error).message };
      }
    }

    await site.advanceTo(steps[0]?.at ?? start);
    for (const [index, drawn] of steps.entries()) {
      const step = guide?.complete(drawn) ?? drawn;
      const until = steps[index + 1]?.at ?? step.at + 3 * MINUTE;
      const observation = await runWithFault(site, step, () => observe(step));
      await site.advanceTo(until);

      const seen = { ...observation, ...observeWarnings(warnings.splice(0), step.kind === "burst") };
      observations.push(seen);
      guide?.follow(step, until, seen);
    }

    const to = Math.ceil((site.now + 1) / DAY) * DAY;
    const { final: _, ...usage } = await getLimiter(0).usage("api", KEY, { from: start, to });
    return [...observations, usage];
  });
}
