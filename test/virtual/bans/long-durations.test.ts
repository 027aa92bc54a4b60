/** A ban or an override lasts up to ten years, if its duration has a unit. */
import { expect, it } from "vitest";
import { isFull } from "../../length.ts";
import { writeInput } from "../support/command.ts";
import { DAY, MINUTE } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

const KEY_SECRET = "the first secret".repeat(4);
const rule = { match: false, limit: 3, window: "month" } as const;
const { at, advance, now, getSite } = deployForEachTest({ rules: { api: rule }, env: { KEY_SECRET } });
const { code, api, binding, client, cli, list } = at("LHR");

const NETWORK = "198.51.100.0/24";

/** A restart makes sure that only stored data decides. */
async function skipDays(days: number): Promise<void> {
  await advance(MINUTE);
  await getSite().redeploy();
  await advance(days * DAY);
}

it("an override lasts for a contract of a year, however it was set", async () => {
  await code("override", "api", "code", 50, "365d");
  await binding("override", "api", "binding", { limit: 50, seconds: "365d" });
  await client.override("api", "client", 50, "365 days");
  await cli("override", "api", "cli", "--limit", "50", "--for", "365d");
  const until = new Date(now() + 365 * DAY).toISOString();
  await cli("import", writeInput(`key,limit,until\nfile,50,${until}\n`), "--rule", "api");
  await api("import", { overrides: [{ rule: "api", key: "import", limit: 50, until }] });
  const keys = ["code", "binding", "client", "cli", "file", "import"];

  for (const [days, limit, listed] of [
    [364, 50, keys.length],
    [2, 3, 0],
  ] as const) {
    await skipDays(days);
    expect(await list("overrides", "rule=api")).toHaveLength(listed);
    for (const key of keys) {
      expect(await code("limit", "api", key), key).toMatchObject({ limit });
    }
  }
});

it("each kind of ban lasts for years, also after an edit of the rule and a new secret", async () => {
  const length = isFull ? 3_653 : 400;
  await code("block", "api", "code", `${length}d`);
  await binding("block", "api", "binding", `${length}d`);
  await client.block("api", NETWORK, `${length}d`);
  await cli("block", "api", "cli", "--for", `${length}d`);
  await cli("block", "--all-rules", "203.0.113.9", "--for", `${length}d`);
  await api("import", { blocks: [{ rule: "api", key: "import", until: now() + length * DAY }] });
  await advance(MINUTE);
  await getSite().redeploy({
    rules: { api: { ...rule, window: "day" } },
    env: { KEY_SECRET: "a new secret".repeat(4), KEY_SECRET_PREVIOUS: KEY_SECRET },
  });

  for (const [days, success] of [
    [length - 1, false],
    [2, true],
  ] as const) {
    await skipDays(days);
    for (const key of ["code", "binding", "cli", "import", "198.51.100.7", "203.0.113.9"]) {
      expect(await code("limit", "api", key), key).toMatchObject({ success });
    }
  }
});

it.each([
  ["block", {}, 30],
  ["override", { limit: 5 }, 90],
])(
  "%s takes a bare number only up to its maximum, because it may be milliseconds",
  async (method, fields, days) => {
    const call = (seconds: unknown) => code(method, "api", "ann", ...Object.values(fields), seconds);
    const post = (seconds: unknown) => api(method, { rule: "api", key: "ann", ...fields, seconds });
    const max = days * 86_400;
    expect(await call(max)).not.toHaveProperty("message");
    expect(await post(max)).toMatchObject({ status: 200 });

    for (const seconds of [max + 1, String(max + 1), "3654d"]) {
      const message = expect.stringContaining("3653d");
      expect(await call(seconds)).toMatchObject({ message });
      expect(await post(seconds)).toMatchObject({ status: 400, body: { detail: message } });
    }
  },
);
