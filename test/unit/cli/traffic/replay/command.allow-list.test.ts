import { beforeEach, expect, it } from "vitest";
import { replayLogs } from "../../../../../cli/traffic/replay/command.ts";
import { enterProject, write } from "../../../temp-project.ts";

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
