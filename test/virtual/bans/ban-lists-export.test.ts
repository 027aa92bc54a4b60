/** Moves bans and overrides between deployments under each KEY_DISPLAY, and across a change of KEY_SECRET. */
import { describe, expect, it } from "vitest";
import { isFull } from "../../length.ts";
import { deployWithLists, RULE } from "../support/ban-lists.ts";
import { writeInput } from "../support/command.ts";
import { DAY, MINUTE, SECOND } from "../support/deployment.ts";
import { API_URL } from "../support/front-ends.ts";

const {
  code,
  api,
  client,
  cli,
  list,
  countAllowed,
  advance,
  now,
  getSite,
  deployEmpty,
  startConnectedIsolate,
  listRows,
} = deployWithLists({ api: RULE });

describe.each([
  { KEY_DISPLAY: "plain", key: "ip=203.0.113.9", label: "ip=203.0.113.9" },
  { KEY_DISPLAY: "masked", key: null, label: "ip=203.0.113.*" },
  { KEY_DISPLAY: "hash", key: null, label: null },
])("an export under KEY_DISPLAY = $KEY_DISPLAY", ({ KEY_DISPLAY, key, label }) => {
  it("can be imported with the same secret, and with another one only if it has the key", async () => {
    await deployEmpty({ env: { KEY_DISPLAY } });
    await client.override("api", "203.0.113.9", 2, "forever", { who: "Anna" });
    await client.override("api", "k".repeat(200), 3, "forever");
    await advance(SECOND);
    const overrides = (await list("overrides", "rule=api")).toSorted((a, b) => a.limit - b.limit);
    // A key of more than 128 characters is never stored in full.
    expect(overrides).toMatchObject([{ key, label, who: "Anna" }, { key: null }]);

    await deployEmpty({ env: { KEY_DISPLAY } });
    expect(await client.importEntries({ overrides })).toMatchObject({ imported: 2 });
    expect(await list("overrides", "rule=api")).toEqual(expect.arrayContaining(overrides));
    expect(await (await startConnectedIsolate()).countAllowed("api", "203.0.113.9", 4)).toBe(2);

    await deployEmpty({ env: { KEY_SECRET: "another-secret" } });
    const message = expect.stringContaining("another secret");
    const failed = (key === null ? [0, 1] : [1]).map((index) => ({ index, message }));
    expect(await client.importEntries({ overrides })).toMatchObject({ failed });
    const isolate = await startConnectedIsolate();
    expect(await isolate.countAllowed("api", "203.0.113.9", 4)).toBe(key === null ? 4 : 2);
    // This deployment does not display keys, so it does not store the imported ones either.
    expect((await list("overrides", "rule=api")).map((entry) => entry.label)).toEqual(
      key === null ? [] : [null],
    );
  });
});

it.runIf(isFull)(
  "keeps the entries of a rule with other keys as inactive ones, until they are imported again, erased or pruned",
  async () => {
    await deployEmpty({ rules: { api: { ...RULE, owners: 2 } }, env: { KEY_DISPLAY: "plain" } });
    const entries = ["ann", "bob", "eve"].map((key) => ({ rule: "api", key, until: "forever" }));
    await client.importEntries({
      blocks: entries,
      overrides: entries.map((entry) => ({ ...entry, limit: 2 })),
    });
    const [{ version }] = (await api("rules")).body.rules;

    await getSite().redeploy({ rules: { api: { ...RULE, ipv4_prefix: 24 } } });
    expect(await list("blocks", "")).toEqual([]);
    expect((await api("forget", { rule: "*", key: "ann" })).body.found.rules).toEqual(["api"]);
    const exported = (await cli("export", "--inactive", "--rule", "api")).stdout;
    expect((await cli("import", writeInput(exported))).stdout).toMatch(/^4 imported/);
    expect((await cli("prune", "other")).stdout).toBe("Inactive entries deleted: 0.\n");
    expect((await cli("prune", "api")).stdout).toBe("Inactive entries deleted: 4.\n");
    await advance(SECOND);
    for (const name of ["blocks", "overrides"] as const) {
      expect(await list(name, "inactive=true")).toEqual([]);
      expect((await list(name, "")).map(({ key }) => key).sort()).toEqual(["key=bob", "key=eve"]);
    }
    const listOldRows = () => [0, 1].flatMap((index) => listRows(`${version}.shared-${index}`));
    expect(listOldRows()).not.toEqual([]);
    await advance(200 * DAY);
    expect(listOldRows()).toEqual([]);
  },
);

describe.runIf(isFull).each(["plain", "hash"])(
  "a rotation of KEY_SECRET under KEY_DISPLAY = %s",
  (KEY_DISPLAY) => {
    it("keeps a customer's usage in one line, and forget erases both halves", async () => {
      await deployEmpty({
        rules: { api: { ...RULE, usage: true } },
        env: { KEY_DISPLAY, KEY_SECRET: "first" },
      });
      const rotate = (KEY_SECRET: string, KEY_SECRET_PREVIOUS?: string) =>
        getSite().redeploy({ env: { KEY_SECRET, KEY_SECRET_PREVIOUS } });
      /** Returns the total of each line, once the isolate has reported. */
      const readUsage = async (query = ""): Promise<readonly number[]> => {
        await advance(MINUTE);
        const { body } = await api(`usage?rule=api&by=month${query}`);
        expect(body.differs).toEqual([]);
        return body.usage.map(({ allowed }: { allowed: number }) => allowed).sort();
      };
      const check = async (): Promise<string> => {
        const { stdout, stderr } = await cli("check", "--url", API_URL);
        return (stdout + stderr).replace(/\s+/g, " ");
      };
      await countAllowed("api", "ann", 3);
      await countAllowed("api", "bob", 1);
      await client.override("api", "ann", 50, "forever");
      expect(await readUsage("")).toEqual([1, 3]);
      expect(await check()).not.toContain("KEY_SECRET");

      await rotate("second");
      await countAllowed("api", "ann", 4);
      expect(await readUsage("&key=ann")).toEqual([4]);
      expect(await check()).toMatch(
        /warning: KEY_SECRET was changed on .* KEY_SECRET_PREVIOUS is not set.* see .*messages\.md#rotated-secret/i,
      );

      await rotate("second", "second");
      expect(await readUsage("&key=ann")).toEqual([4]);
      expect(await check()).toContain("KEY_SECRET_PREVIOUS is not the secret from before that change");

      await rotate("second", "first");
      expect(await readUsage("&key=ann")).toEqual([7]);
      const period = { from: now() - DAY, to: now() + DAY };
      expect(await code("usage", "api", "ann", period)).toMatchObject({ allowed: 7, rejected: 0 });
      // Without a key, nothing connects the two hashes.
      expect(await readUsage()).toEqual(KEY_DISPLAY === "plain" ? [1, 7] : [1, 3, 4]);
      expect(await check()).toContain("keep KEY_SECRET_PREVIOUS");
      expect(await list("overrides", "inactive=true")).toHaveLength(1);
      const days = (await api(`usage?rule=api&key=ann&from=${period.from}&by=day`)).body.usage.length;
      expect((await api("forget", { rule: "*", key: "ann" })).body).toMatchObject({
        complete: true,
        found: { rules: ["api"], usage: days },
      });
      expect(await readUsage()).toEqual([1]);
      expect(await list("overrides", "inactive=true")).toEqual([]);

      await rotate("first");
      expect((await api("inspect", { rule: "api", key: "ann" })).body.accounts).toMatchObject([
        { count: 0, override: null },
      ]);
    });
  },
);

it("notices a rotation of KEY_SECRET if the rule's name has characters that are special in a URL", async () => {
  await deployEmpty();
  for (const KEY_SECRET of ["first", "second"]) {
    await getSite().redeploy({ rules: { "a+b&c#d": RULE }, env: { KEY_SECRET } });
    await startConnectedIsolate();
    const { rotation } = (await api("rules?details")).body.details;
    expect(rotation?.previous).toBe(KEY_SECRET === "first" ? undefined : "missing");
  }
});

it("refuses to import a time of creation that no export could show", async () => {
  const blocks = [{ rule: "api", key: "eve", until: "forever", at: Number.MAX_SAFE_INTEGER }];
  const { failed } = (await api("import", { blocks })).body;
  expect((await cli("export")).code).toBe(0);
  expect(failed).toMatchObject([{ message: expect.stringMatching(/^at: expected/) }]);
});

it("a usage report by period keeps customers apart whose masked keys look the same", async () => {
  await deployEmpty({ rules: { api: { ...RULE, usage: true } }, env: { KEY_DISPLAY: "masked" } });
  await countAllowed("api", "sk_ann", 3);
  await countAllowed("api", "sk_bob", 1);
  const readLines = async (by: string): Promise<string[]> =>
    (await api(`usage?rule=api&by=${by}`)).body.usage
      .map(({ key, allowed }: { key: string; allowed: number }) => `${key} ${allowed}`)
      .sort();
  const lines = ["key=sk* 1", "key=sk* 3"];
  await advance(MINUTE);
  expect(await readLines("month")).toEqual(lines);
  expect(await readLines("period")).toEqual(lines);
});
