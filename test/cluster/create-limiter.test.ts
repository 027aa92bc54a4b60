/** The methods of `createLimiter`, in each kind of handler that the runtime has. */
import { once } from "node:events";
import { describe, expect, it } from "vitest";
import { isFull } from "../length.ts";
import { until } from "./client.ts";
import { type CallResult, createIp, createKey, startIsolates } from "./create-limiter-isolates.ts";

const { urls, log, send, sendMany, post, call, callAt } = await startIsolates();

describe("limit", () => {
  it("does no I/O below the threshold if samples are off", async () => {
    const { results, ...io } = (await (await send(`/measure?user=${createKey()}`)).json()) as {
      results: CallResult[];
    };
    expect(io).toEqual({ calls: 0, elapsed: 0 });
    expect(results.map(({ success, source, remaining }) => [success, source, remaining])).toEqual(
      Array.from({ length: 19 }, (_, index) => [true, "local", 999 - index]),
    );
  });

  it("counts a Request, its IP address and the middleware's requests together", async () => {
    const ip = createIp();
    const headers = { "CF-Connecting-IP": ip };
    await sendMany(2, "/hono/login", headers);
    await call("limit", "login", ip);
    expect(
      await post("/call", { method: "limit", args: ["login", "$request"] }, "CDG", headers),
    ).toMatchObject({ remaining: 1 });
  });
});

it("a reservation is settled in another isolate", async () => {
  const key = createKey();
  const { receipt } = await call("reserve", "metered", key, { cost: 100, window: "2h" });
  expect(await callAt("NRT", "settle", receipt, 7)).toBe(true);
  expect(await call("peek", "metered", key, { window: "2h" })).toMatchObject({ remaining: 993 });
});

describe("without env and ctx", () => {
  it("works in queue and scheduled handlers", async () => {
    const results = await (await send(`/events?user=${createKey()}`)).json();
    expect(results).toEqual([true, true, true, true, true, false, false]);
  });

  // Each batch takes up to a second, here and in the next test.
  it.runIf(isFull)("does not hold up a queue's batches until the hub connection closes", async () => {
    const key = createKey();
    const results = [];
    for (let batch = 0; batch < 6; batch += 1) {
      results.push(await (await send(`/batch?user=${key}`, {}, {}, "consumer")).json());
    }
    expect(results).toEqual([...Array(5).fill([true]), [false]]);
  });

  it.runIf(isFull)("receives a ban in a queue consumer that has no other traffic", async () => {
    const runBatch = async (key: string) =>
      (await send(`/batch?user=${key}&rule=roomy`, {}, {}, "consumer")).json();
    const key = createKey();
    await call("block", "roomy", key, "1h");
    // The local allowance covers all of these calls, so only the hub can cause a rejection.
    await until("a rejection", async () => String(await runBatch(key)) === "false");
  });

  it("works in a Durable Object, where Hono has no execution context either", async () => {
    const ip = createIp();
    const limitInRoom = () =>
      post("/call?room", { method: "limit", args: ["login", ip, { cost: 2 }] }, "room");
    expect(await limitInRoom()).toMatchObject({ success: true, remaining: 3 });
    await call("limit", "login", ip);
    expect(await sendMany(3, "/hono/login?room", { "CF-Connecting-IP": ip }, {}, "room")).toEqual([
      200, 200, 429,
    ]);
    expect(await limitInRoom()).toMatchObject({ success: false });
  });

  it("works in a WebSocket handler, in the order of the messages, and advises to reconnect", async () => {
    const socket = new WebSocket(`${urls.CDG?.replace("http", "ws")}/socket?user=${createKey()}`);
    const results: CallResult[] = [];
    socket.addEventListener("message", ({ data }) => results.push(JSON.parse(data)));
    await once(socket, "open");
    // The first message waits for its owner, and the second is decided locally.
    for (const rule of ["login", "quiet"]) {
      socket.send(rule);
    }
    for (let count = 2; count <= 7; count += 1) {
      await until("a result", async () => results.length === count);
      if (count < 7) {
        socket.send("login");
      }
    }
    socket.close();
    expect(results.slice(0, 2).map(({ rule }) => rule)).toEqual(["login", "quiet"]);
    expect(results.map(({ success }) => success)).toEqual([...Array(6).fill(true), false]);
    expect(results.at(-1)).toMatchObject({ reconnect: true });
  });
});

it("the Worker logs no configuration error or fault", () => {
  expect(log.filter((line) => /bad-config|limiter-fault|misplaced/.test(line))).toEqual([]);
});
