/** A request stops waiting for a slow hub. A command that lifts a ban must not, because it would miss the ban. */
import { describe, expect, it } from "vitest";
import { deploy, MINUTE, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";

const RULE = { match: { path: "/" }, limit: 100, window: "1m" } as const;
const NEW_WINDOW = { rules: { api: { ...RULE, window: "2m" } } } as const;
const SECRET = "first-0123456789abcdef0123456789";
const NEW_SECRET = { env: { KEY_SECRET: "second-0123456789abcdef0123456789", KEY_SECRET_PREVIOUS: SECRET } };
const ip = "203.0.113.9";

describe.each([
  ["a client's ban from before a new window", "api", ip, NEW_WINDOW],
  ["a network's ban from before a new window", "api", "203.0.113.0/24", NEW_WINDOW],
  ["a client's ban from before a new secret", "api", ip, NEW_SECRET],
  ["a site-wide ban from before a new secret", "*", ip, NEW_SECRET],
])("%s", (_, rule, key, change) => {
  const options = key.includes("/") ? { network: true } : {};

  async function start(link: { method: string }, delayMs: number) {
    const site = await deploy({ rules: { api: RULE }, env: { ADMIN_TOKEN, KEY_SECRET: SECRET } });
    const { code, http } = createFrontEnds(() => site.startIsolate());
    await code("block", rule, key, "forever", options);
    await site.advance(SECOND);
    await site.redeploy(change);
    const recover = site.network.slow({ to: "hub", ...link }, delayMs);

    const getLaterStatus = async () => {
      recover();
      await site.advance(MINUTE);
      return (await site.startIsolate().fetch("/", { ip })).status;
    };
    return {
      unban: () => code("unban", rule, key, options),
      undo: () => http("import", { blocks: [{ rule, key, until: "forever" }], undo: true }),
      getLaterStatus,
    };
  }

  it.each([0, 800])("is lifted by unban if the hubs need %i ms to start", async (delayMs) => {
    const { unban, getLaterStatus } = await start({ method: "connect" }, delayMs);
    expect([await unban(), await getLaterStatus()]).toMatchObject([{ found: true }, 200]);
  });

  it.each([0, 800])("is lifted by undoing an import if the hubs need %i ms to start", async (delayMs) => {
    const { undo, getLaterStatus } = await start({ method: "connect" }, delayMs);
    expect([await undo(), await getLaterStatus()]).toMatchObject([{ imported: 1, notFound: 0 }, 200]);
  });

  it("is not reported as missing while the hubs send nothing", async () => {
    const { unban, undo, getLaterStatus } = await start({ method: "frame-out" }, Number.POSITIVE_INFINITY);
    expect(await undo()).toMatchObject({ code: "unavailable" });

    const { found, code } = await unban();
    expect([found ?? code, await getLaterStatus()]).toBeOneOf([
      [true, 200],
      ["unavailable", 429],
    ]);
  });
});
