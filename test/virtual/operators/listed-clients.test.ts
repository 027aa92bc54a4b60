/** `onecount list` finds the clients that are being rejected, although an idle hub leaves memory after 10 s. */
import { expect, it } from "vitest";
import { runCommand } from "../support/command.ts";
import { deploy, MINUTE, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, callApi, getApiTarget } from "../support/requests.ts";

const IP = "198.51.100.7";

async function exceedLimit(pop: string) {
  const site = await deploy({
    rules: {
      api: { match: { path: "/api" }, limit: 5, window: "1m" },
      other: { match: false, limit: 5, window: "1m" },
    },
    env: { ADMIN_TOKEN, KEY_DISPLAY: "plain" },
  });
  const [operator, isolate] = [site.startIsolate("LHR"), site.startIsolate(pop)];
  const send = async () => (await isolate.fetch("/api", { ip: IP })).status;
  for (let sent = 0; sent < 7; sent += 1) {
    await send();
  }
  const list = async (...args: string[]) => {
    const { stdout, stderr } = await runCommand(["list", ...args], getApiTarget(operator));
    return stdout + stderr;
  };
  return { site, operator, send, list };
}

it.each(["LHR", "NRT"])("lists a client that was rejected in %s until it may return", async (pop) => {
  const { site, send, list } = await exceedLimit(pop);
  await site.advance(3 * SECOND);
  expect((await list()).match(/198\.51\.100\.7.*/g)).toEqual([
    expect.stringContaining("over its limit until"),
  ]);
  await site.advance(50 * SECOND);
  await site.resetObjects("hub");
  expect(await list()).toMatch(/^ip=198\.51\.100\.7 +api +over its limit until \d{4}-/m);
  expect(await list("--rule", "other")).toMatch(/^No client/);
  expect(await send()).toBe(429);
  await site.advance(3 * MINUTE);
  expect(await list()).toMatch(/^No client/);
});

it.each([
  ["reset", { rule: "api", key: IP }],
  ["forget", { rule: "*", key: IP }],
])("does not list a rejected client after %s", async (command, body) => {
  const { site, operator, list } = await exceedLimit("NRT");
  await site.advance(40 * SECOND);
  expect((await callApi(operator, `/v1/${command}`, body)).status).toBe(200);
  await site.advance(5 * SECOND);
  await site.resetObjects("hub");
  expect(await list()).toMatch(/^No client/);
});

it("lists the clients that the operator's hub knows while another hub is unreachable", async () => {
  const { site, list } = await exceedLimit("LHR");
  await site.advance(SECOND);
  site.network.cut({ from: "isolate", to: "apac" });
  expect(await list()).toContain("over its limit until");
});
