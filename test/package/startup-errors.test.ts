/** A Worker whose RULES has a typo or a removed form must never run without limits. It does not start. */
import { describe, expect, it, onTestFinished } from "vitest";
import { bin, buildConfig, createProject, type DevServer, getStatuses, startDevServer } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const SITE = { match: { path: "/**" }, limit: 2, window: "1h", deadline: "10s" };
const LIST = [{ name: "site", ...SITE }];
const STRICT = { site: { ...SITE, strict: true } };

const NO_TABLE = /Onecount cannot start: RULES: expected .*got a list/;
const UNKNOWN_FIELD = /Onecount cannot start: rule .*site.*strict/;
const REMOVED_FORMS = [
  { form: "a list", rules: LIST, advice: NO_TABLE },
  { form: "a list as JSON text", rules: JSON.stringify(LIST), advice: NO_TABLE },
  { form: "`strict`", rules: STRICT, advice: UNKNOWN_FIELD },
  { form: "`strict` in JSON text", rules: JSON.stringify(STRICT), advice: UNKNOWN_FIELD },
];
const MISTAKES = [
  ...REMOVED_FORMS,
  {
    form: "a misspelled field",
    rules: { site: { ...SITE, blok_for: "1h" } },
    advice: /cannot start: .*blok_for/,
  },
];

const buildCode = (entry: string): string => `
  import { createLimiter } from "${entry}";
  export { KeyOwner } from "${entry}";
  export default createLimiter().protect(() => new Response("Hello"));`;

const WORKERS = {
  onecount: buildCode("onecount"),
  "onecount/core": buildCode("onecount/core"),
  "onecount/worker": 'export { default, KeyOwner } from "onecount/worker";',
};

const writeProject = (code: string, rules: unknown): string =>
  createProject(`startup-errors-${crypto.randomUUID()}`, {
    "src/index.ts": code,
    "wrangler.jsonc": buildConfig("site", { vars: { RULES: rules } }),
  });

/** Returns the statuses of three requests, or the error if the Worker does not start. */
async function getOutcome(starting: Promise<DevServer>): Promise<string> {
  const worker = await starting.catch((error: Error) => error);
  if (worker instanceof Error) {
    return worker.message;
  }

  onTestFinished(worker.stop);
  return (await getStatuses(3, worker.url, { headers: { "CF-Connecting-IP": "192.0.2.1" } })).join();
}

describe.each(Object.entries(WORKERS))("in workerd, a Worker from %s", (_entry, code) => {
  it("starts and limits with a table", async () => {
    expect(await getOutcome(startInWorkerd(writeProject(code, { site: SITE })))).toBe("200,200,429");
  });

  it.each(MISTAKES)("does not start with $form, and names the mistake", async ({ rules, advice }) => {
    expect(await getOutcome(startInWorkerd(writeProject(code, rules)))).toMatch(advice);
  });
});

it.each(REMOVED_FORMS.filter(({ rules }) => typeof rules !== "string"))(
  "`wrangler dev` exits with $form, and names the mistake",
  async ({ rules, advice }) => {
    const outcome = await getOutcome(
      startDevServer(writeProject(WORKERS.onecount, rules), bin("wrangler"), "dev"),
    );
    expect(outcome).toMatch(/^the server exited/);
    expect(outcome).toMatch(advice);
  },
);
