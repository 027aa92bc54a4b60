/** A project with a list in RULES has stored its data with version 0.10.0, whose `onecount convert` has pinned its ids. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { convertList, getListRelease } from "../converted-list.ts";
import { importFromSource, PREVIOUS } from "../previous-release.ts";
import { runWorkers, type Workers } from "./workers.ts";

const ADMIN_TOKEN = "0123456789abcdef0123456789abcdef";
const KEY_SECRET = "fedcba9876543210fedcba9876543210";

const EXACT = { threshold: 1, lease: 0, deadline: "10s" };
const LIST = [
  { name: "site", limit: 5, limits: { by: "code", pro: 8 }, window: "300d", ...EXACT },
  { name: "login", match: { path: "/login" }, limit: 1, window: "1h", block_for: "7d", ...EXACT },
];

const PROGRAM = `
  import { createLimiter } from "onecount";
  import { api } from "onecount/api";
  export { KeyOwner } from "onecount";

  const limiter = createLimiter({ plugins: [api] });
  export default limiter.protect({ fetch: () => new Response("ok") }, { plan: ({ headers }) => headers.get("x-plan") });`;

const [CUSTOMER, PRO_CUSTOMER, BANNED, ATTACKER] = ["192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"];

it.skipIf(PREVIOUS === undefined)(
  "its manual bans still apply, and with the entries in RULE_IDS its counters do too",
  async () => {
    const storageFolder = await mkdtemp(join(tmpdir(), "onecount-storage-"));
    const bundles = new Map<string, Buffer>();
    let workers: Workers | undefined;
    onTestFinished(async () => {
      await workers?.stop();
      await rm(storageFolder, { recursive: true, force: true });
    });

    async function deploy(source: string, variables: object): Promise<void> {
      await workers?.stop();
      const code = importFromSource(source, PROGRAM);
      workers = await runWorkers(
        { site: { code, classes: ["KeyOwner"], variables: { ...variables, ADMIN_TOKEN, KEY_SECRET } } },
        { storageFolder, bundles },
      );
    }

    /** Sends `count` requests, and returns how many were allowed. */
    async function countAllowed(count: number, ip: string, path = "/"): Promise<number> {
      const headers = { "CF-Connecting-IP": ip, "x-plan": ip === PRO_CUSTOMER ? "pro" : "" };
      let allowed = 0;
      for (let sent = 0; sent < count; sent += 1) {
        const { status } = await fetch(`${workers?.urls.site}${path}`, { headers });
        expect([200, 429]).toContain(status);
        allowed += Number(status === 200);
      }
      return allowed;
    }

    async function callApi(route: string, body?: object): Promise<unknown> {
      const response = await fetch(`${workers?.urls.site}/_onecount/v1/${route}`, {
        headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
        ...(body && { method: "POST", body: JSON.stringify(body) }),
      });
      expect(response.status).toBe(200);
      return response.json();
    }

    const readRemaining = async () => ({
      customer: await countAllowed(10, CUSTOMER),
      proCustomer: await countAllowed(10, PRO_CUSTOMER),
      banned: await countAllowed(10, BANNED),
      attacker: await countAllowed(1, ATTACKER, "/login"),
    });

    await deploy(`${getListRelease()}`, { RULES: LIST });
    expect([await countAllowed(3, CUSTOMER), await countAllowed(4, PRO_CUSTOMER)]).toEqual([3, 4]);
    expect(await countAllowed(2, ATTACKER, "/login")).toBe(1);
    await callApi("block", { rule: "site", key: BANNED, seconds: "forever" });

    const { RULES, RULE_IDS } = convertList(LIST, PROGRAM);

    await deploy(ROOT, { RULES });
    expect([await countAllowed(10, BANNED), await countAllowed(1, CUSTOMER)]).toEqual([0, 1]);

    // The customer's request under the other id counts too.
    await deploy(ROOT, { RULES, RULE_IDS });
    expect(await readRemaining()).toEqual({ customer: 1, proCustomer: 4, banned: 0, attacker: 0 });
    expect(await callApi("blocks?rule=site")).toMatchObject({
      blocks: expect.arrayContaining([expect.objectContaining({ until: "forever" })]),
    });
  },
);
