/** Parallel successful logins take turns with a client's last attempt, whatever the age of the hub connections. */
import { expect, it } from "vitest";
import { sum } from "../../../simulation/tools/statistics.ts";
import { deploy, MINUTE, type Scope, SECOND } from "../support/deployment.ts";
import { POPS } from "../support/front-ends.ts";

function worker({ createLimiter, sleep }: Scope) {
  const limiter = createLimiter({
    rules: { login: { match: { path: "/login" }, window: "15m", limit: 5, count: { status: [401] } } },
  });
  async function respond({ url }: Request): Promise<Response> {
    const { status = 200, ms = 0 } = Object.fromEntries(new URL(url).searchParams);
    await sleep(Number(ms));
    return new Response(null, { status: Number(status) });
  }
  return { limiter, fetch: limiter.protect(respond).fetch };
}

/** A failed login opens the connection of each POP. After `ageMs`, each POP gets `perPop` successful logins. */
async function logIn(ageMs: number, perPop: number, handlerMs: number) {
  const site = await deploy({ worker });
  const isolates = POPS.map((pop) => site.startIsolate(pop));
  await Promise.all([site.advance(ageMs), ...isolates.map((isolate) => isolate.fetch("/login?status=401"))]);
  const logins = isolates.flatMap((isolate) =>
    Array.from({ length: perPop }, () => isolate.fetch(`/login?ms=${handlerMs}`)),
  );
  const rejected = (await Promise.all(logins)).filter(({ status }) => status !== 200).length;
  await site.advance(MINUTE);
  return { rejected, cancelled: sum(isolates.map((isolate) => isolate.cancelledInvocations)) };
}

it("a request that has waited for seconds notices its grant soon enough for the others", async () => {
  expect(await logIn(10 * SECOND, 8, 0)).toEqual({ rejected: 0, cancelled: 0 });
});

it("a waiting request opens the next connection, so that the owner can ask about its reservation", async () => {
  expect(await logIn(26 * SECOND, 1, 900)).toEqual({ rejected: 0, cancelled: 0 });
});

it("the request that held a connection stops calling before it is cancelled, which would lose a grant", async () => {
  expect(await logIn(26.9 * SECOND, 8, 0)).toEqual({ rejected: 0, cancelled: 0 });
});
