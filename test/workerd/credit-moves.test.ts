/** A transfer of credits between real Durable Objects. */
import { expect, it } from "vitest";
import { freshWorker } from "./fresh-worker.ts";

const ADMIN_TOKEN = "the admin token of this test, which is long";

async function deploy(window: string) {
  const worker = await freshWorker({
    RULES: { moved: { limit: 0, window, match: false } },
    ADMIN_TOKEN,
    KEY_DISPLAY: "plain",
    KEY_SECRET: "5e".repeat(32),
  });
  return async (route: string, body?: object): Promise<object> => {
    const init = {
      headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
      ...(body && { method: "POST", body: JSON.stringify(body) }),
    };
    return (await worker.fetch(`/_onecount/v1/${route}`, init)).json();
  };
}

it("an import moves credits to an edited rule, and empties the old counter", async () => {
  const before = await deploy("month");
  await before("top-up", { rule: "moved", key: "ann", amount: 100, carryOver: true });
  const call = await deploy("year");
  const inactive = "credits?inactive=true&rule=moved";
  expect(await call("import", await call("credits?rule=moved"))).toEqual({
    imported: 1,
    expired: 0,
    failed: [],
  });
  expect(await call("credits")).toMatchObject({ credits: [{ key: "key=ann", lots: [{ amount: 100 }] }] });
  expect(await call(inactive)).toMatchObject({ credits: [] });
});

it("credits follow a token that is first sent without Bearer", async () => {
  const worker = await freshWorker({
    RULES: { spelled: { limit: 0, window: "month", match: { path: "/" }, key: ["header:authorization"] } },
    ADMIN_TOKEN,
    KEY_SECRET: "5e".repeat(32),
  });
  await worker.fetch("/_onecount/v1/top-up", {
    method: "POST",
    headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
    body: JSON.stringify({ rule: "spelled", key: "k1", amount: 2, carryOver: true }),
  });
  const statuses: number[] = [];
  for (const authorization of ["k1", "Bearer k1", "Bearer k1"]) {
    statuses.push((await worker.fetch("/", { headers: { authorization } })).status);
  }
  expect(statuses).toEqual([200, 200, 429]);
});

it("the previous secret identifies the owner of inactive credits", async () => {
  const RULES = { rotated: { limit: 0, window: "month", match: false } };
  const [OLD, NEW] = ["5e".repeat(32), "6f".repeat(32)];
  const call = async (secrets: object, route: string, body?: object) => {
    const worker = await freshWorker({ RULES, ADMIN_TOKEN, ...secrets });
    const init = {
      headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
      ...(body && { method: "POST", body: JSON.stringify(body) }),
    };
    return (await worker.fetch(`/_onecount/v1/${route}`, init)).json<Record<string, { hash: string }[]>>();
  };
  await call({ KEY_SECRET: OLD }, "top-up", { rule: "rotated", key: "ann", amount: 100, carryOver: true });

  const rotated = { KEY_SECRET: NEW, KEY_SECRET_PREVIOUS: OLD };
  const { credits: [entry] = [] } = await call(rotated, "credits?inactive=true&rule=rotated");
  const { hashes } = await call(rotated, "previous-hashes", { rule: "rotated", keys: ["bob", "ann"] });
  expect(hashes?.filter(({ hash }) => hash === entry?.hash)).toMatchObject([{ key: "key=ann" }]);
  expect(await call(rotated, "import", { credits: [{ ...entry, key: "bob" }] })).toMatchObject({
    imported: 0,
  });
  expect(await call(rotated, "import", { credits: [{ ...entry, key: "key=ann" }] })).toMatchObject({
    imported: 1,
  });
});
