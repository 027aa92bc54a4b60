import { beforeEach, expect, it } from "vitest";
import { replayLogs } from "../../../../../cli/traffic/replay/command.ts";
import { enterProject, write } from "../../../temp-project.ts";
import { line, times } from "../propose/log-lines.ts";

beforeEach(enterProject);

it.each([
  [undefined, 4],
  ["203.0.113.7", 2],
])("with ONECOUNT_ALLOW = %j, the replay rejects %i requests", async (ONECOUNT_ALLOW, denied) => {
  const RULES = { api: { match: { path: "/api" }, limit: 1, window: "1h" } };
  const lines = [7, 7, 7, 8, 8, 8].map(
    (host, at) =>
      `203.0.113.${host} - - [20/Dec/2026:10:00:0${at} +0000] "GET /api HTTP/1.1" 200 5 "-" "-"\n`,
  );
  write({ "wrangler.json": { vars: { RULES, ONECOUNT_ALLOW } }, "access.log": lines.join("") });

  const report = JSON.parse(await replayLogs(["access.log", "--json"], "onecount replay"));
  expect(report.rules).toMatchObject([{ name: "api", denied }]);
});

it.each([
  [undefined, ["203.0.113.7", "203.0.113.8"]],
  ["203.0.113.0/29", ["203.0.113.8"]],
  ["203.0.113.0/24", []],
])("with ONECOUNT_ALLOW = %j, the suspects are %j", async (ONECOUNT_ALLOW, suspects) => {
  const scan = (host: number): string =>
    times(200, (at) => line(`203.0.113.${host}`, at, `GET /probe-${at}`, { status: 404 }));
  write({ "wrangler.json": { vars: { ONECOUNT_ALLOW } }, "access.log": scan(7) + scan(8) });

  const { proposal } = JSON.parse(await replayLogs(["access.log", "--json"], "onecount replay"));
  expect(proposal.suspects.map(({ client }: { client: string }) => client).sort()).toEqual(suspects);
});
