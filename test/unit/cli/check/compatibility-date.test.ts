import { beforeEach, expect, it } from "vitest";
import { enterProject, write } from "../../temp-project.ts";
import { init } from "../init/run-init.ts";
import { check } from "./run-check.ts";

beforeEach(enterProject);

const CAUSE = "compatibility_date: expected an existing date";
const vars = { RULES: { api: { limit: 100, window: "1m" } } };
const CONFIG = { vars, migrations: [{ tag: "v1", new_sqlite_classes: ["KeyOwner"] }] };

it.each(["03.11.2026", "", "2026-1-5", "2026-02-30", "2026–01–01", "latest", 20260101, null])(
  "check reports the compatibility date %j, and no missing binding",
  (date) => {
    const { status, stderr } = check({ "wrangler.json": { ...CONFIG, compatibility_date: date } });
    expect([status, stderr]).toEqual([1, expect.stringContaining(CAUSE)]);
    expect(stderr).not.toContain("KEY_OWNER");
  },
);

it("check reports an inherited date once", () => {
  const config = { ...CONFIG, compatibility_date: "1.1.2026", env: { staging: { vars } } };
  expect(check({ "wrangler.json": config }).stderr.split(CAUSE)).toHaveLength(2);
});

it.each(['"03.11.2026"', "2026-11-03"])("init refuses compatibility_date = %s", async (date) => {
  write({
    "wrangler.toml": `name = "shop"\nmain = "index.js"\ncompatibility_date = ${date}\n`,
    "index.js": "export default { fetch() {} };",
  });
  expect(await init("--dry-run")).toMatchObject({ status: 1, stderr: expect.stringContaining(CAUSE) });
});
