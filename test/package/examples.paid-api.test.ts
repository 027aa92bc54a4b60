/** examples/paid-api with the packed package and a real local D1 database, started by the command in its README. */
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { afterAll, beforeAll, expect, it } from "vitest";
import type { QuotaWarning } from "../../shared/protocol/quota-warning.ts";
import { findSectionBlocks, readRepositoryFile } from "./docs.ts";
import { copyExample, type DevServer, run, startDevServer } from "./tools.ts";

const warnings: QuotaWarning[] = [];
const webhook = createServer(async (request, response) => {
  warnings.push((await json(request)) as QuotaWarning);
  response.end();
});

let folder: string;
let worker: DevServer;
beforeAll(async () => {
  folder = copyExample("paid-api", "paid-api-runs");
  await once(webhook.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(webhook.address() as AddressInfo).port}/`;
  const variables = ["--var", `WARN_URL:${url}`, "--var", `WARN_SECRET:${btoa("of the warnings")}`];
  worker = await startDevServer(folder, "npm", "start", "--", ...variables);
});
afterAll(async () => {
  await worker?.stop();
  webhook.close();
});

const BACKEND = { Authorization: "Bearer local" };

async function send(method: string, path: string, body?: unknown, headers: Record<string, string> = BACKEND) {
  const text = body === undefined || typeof body === "string" ? body : JSON.stringify(body);
  const response = await fetch(worker.url + path, { method, headers, body: text ?? null });
  return { status: response.status, text: await response.text() };
}

async function signUp(id: string, plan = "free"): Promise<{ id: string; key: string }> {
  await send("PUT", `/admin/accounts/${id}`, { plan });
  return JSON.parse((await send("POST", `/admin/accounts/${id}/keys`)).text);
}

const readPage = async (key: string): Promise<string> =>
  (await send("GET", "/account", undefined, { Authorization: `Basic ${btoa(`:${key}`)}` })).text;

const createSession = (account: string, id: string): object => ({
  id: `cs_${id}`,
  payment_intent: `pi_${id}`,
  amount_total: 1_000,
  payment_status: "paid",
  client_reference_id: account,
  metadata: { credits: "500" },
});

async function sendEvent(type: string, object: object, secret = "local", ageSeconds = 0): Promise<number> {
  const body = JSON.stringify({ type, data: { object } });
  const time = Math.floor(Date.now() / 1_000) - ageSeconds;
  const signature = createHmac("sha256", secret).update(`${time}.${body}`).digest("hex");
  const headers = { "Stripe-Signature": `t=${time},v1=${signature}` };
  return (await send("POST", "/webhooks/payments", body, headers)).status;
}

/** The payment was $10. `cents` is the sum of its refunds so far. */
const sendRefund = (id: string, cents: number): Promise<number> =>
  sendEvent("charge.refunded", { payment_intent: `pi_${id}`, amount: 1_000, amount_refunded: cents });

it("the commands in the example's README print the documented results", async () => {
  const [, ...commands] = findSectionBlocks(readRepositoryFile("examples/paid-api/README.md"), "Try it");
  // The README's billing day would make the test fail once a month, at midnight.
  const anchor = new Date(Date.now() - 86_400_000).toISOString();
  const script = commands.map(({ code }) => code).join("\n");
  const localScript = script.replaceAll("http://localhost:8787", worker.url).replace("2026-01-31", anchor);
  const { code, stdout } = await run(folder, "sh", "-ec", localScript);
  expect(code).toBe(0);
  for (const text of [
    '"credits";r=9998',
    '["hello-world","two-words"]',
    '{"applied":true}\n{"applied":false}',
    "10,498 of 10,500",
  ]) {
    expect(stdout).toContain(text);
  }
  const getInvoice = async () => JSON.parse((await send("GET", "/admin/accounts/ann/invoice")).text);
  await expect.poll(getInvoice, { timeout: 90_000, interval: 1_000 }).toMatchObject({
    final: false,
    lines: [{ description: "Plan: starter" }, { credits: 2 }],
  });
}, 120_000);

const callApi = (key: string, route: string, body: object) =>
  send("POST", `/v1/${route}`, body, { Authorization: `Bearer ${key}` });

const createSlugs = async (key: string, count: number): Promise<number> =>
  (await callApi(key, "slugs", { titles: Array(count).fill("a") })).status;

const chargeJob = async (account: string, job: string, credits: number, run = 1): Promise<unknown> =>
  JSON.parse((await send("PUT", `/admin/accounts/${account}/jobs/${job}/runs/${run}`, { credits })).text);

it("warns with the account's id at 80 %, and when a request no longer fits", async () => {
  const { key } = await signUp("gil");
  expect([await createSlugs(key, 850), await createSlugs(key, 200)]).toEqual([200, 429]);
  const listLevels = () => warnings.flatMap(({ key, level }) => (key === "key=gil" ? level : [])).sort();
  await expect.poll(listLevels, { timeout: 30_000 }).toEqual([0.8, 1]);
});

it("counts a finished job once, and shows the whole usage after a downgrade", async () => {
  const { key } = await signUp("hal", "starter");
  expect([await chargeJob("hal", "1", 3_400), await chargeJob("hal", "1", 3_400)]).toEqual([
    { used: 3_400 },
    { used: 3_400 },
  ]);
  await send("PUT", "/admin/accounts/hal", { plan: "free" });
  expect(await readPage(key)).toContain("0 of 1,000 credits left on the free plan, and have used 3,400.");
  expect(await chargeJob("hal", "2", 100)).toEqual({ used: 3_500 });
});

it("charges the retry of a refunded job", async () => {
  await signUp("ray");
  await chargeJob("ray", "1", 300);
  await send("PUT", "/admin/accounts/ray/refunds/1", { credits: 300, chargedAt: new Date().toISOString() });
  expect([await chargeJob("ray", "1", 300), await chargeJob("ray", "1", 300, 2)]).toEqual([
    { used: 0 },
    { used: 300 },
  ]);
});

it("bills the overage of a job, but not what credits have paid for or a refund has cancelled", async () => {
  await signUp("joe");
  await sendEvent("checkout.session.completed", createSession("joe", "joe"));
  await chargeJob("joe", "1", 2_000);
  await send("PUT", "/admin/accounts/joe/refunds/1", { credits: 100, chargedAt: new Date().toISOString() });

  const { lines, totalCents } = JSON.parse((await send("GET", "/admin/accounts/joe/invoice")).text);
  expect(lines.slice(1)).toEqual([
    { description: "Credits used", credits: 2_000, cents: 0 },
    { description: "Overage", credits: 400, cents: 80 },
  ]);
  expect(totalCents).toBe(80);
});

it("reserves a summary and its credits together, and charges its words", async () => {
  const { key } = await signUp("ida");
  const summarize = () => callApi(key, "summaries", { text: "Three short words. The rest is left out." });
  await createSlugs(key, 950);
  for (let sent = 0; sent < 10; sent += 1) {
    expect((await summarize()).status).toBe(429);
  }

  // The ten rejected requests have not used up the limit of ten summaries per minute.
  await send("PUT", "/admin/accounts/ida", { plan: "starter" });
  expect(await summarize()).toEqual({ status: 200, text: '{"summary":"Three short words."}' });
  expect(await readPage(key)).toContain("have used 953.");
});

it("counts an enterprise account without limiting it", async () => {
  const { key } = await signUp("jon", "enterprise");
  await chargeJob("jon", "1", 5_000_000);
  expect(await createSlugs(key, 1_000)).toBe(200);
  expect(await readPage(key)).toContain("You have used 5,001,000 credits. The enterprise plan has no limit.");
});

it("charts an account's days, and erases it with its credits and its usage", async () => {
  const [{ key }, other] = [await signUp("kim"), await signUp("lee")];
  await sendEvent("checkout.session.completed", createSession("kim", "5"));
  await Promise.all([chargeJob("kim", "1", 77), chargeJob("lee", "1", 33)]);
  const bar = /<label>\d{4}-\d\d-\d\d: 77</;
  await expect.poll(() => readPage(key), { timeout: 90_000, interval: 1_000 }).toMatch(bar);

  expect((await send("DELETE", "/admin/accounts/kim")).status).toBe(204);
  expect(await createSlugs(key, 1)).toBe(401);
  const page = await readPage((await signUp("kim")).key);
  expect(page).toContain("1,000 of 1,000 credits left on the free plan, and have used 0.");
  expect(page).not.toMatch(bar);
  expect(await readPage(other.key)).toContain("have used 33.");
}, 120_000);

it("adds no credits for a webhook that is unsigned, forged, expired or unpaid", async () => {
  const { key } = await signUp("bob");
  const deliver = (fields: object, secret?: string, ageSeconds?: number) =>
    sendEvent("checkout.session.completed", { ...createSession("bob", "1"), ...fields }, secret, ageSeconds);
  expect((await send("POST", "/webhooks/payments", "{}", {})).status).toBe(400);
  expect([await deliver({}, "guessed"), await deliver({}, "local", 600)]).toEqual([400, 400]);
  expect(await deliver({ client_reference_id: "nobody" })).toBe(400);
  for (const credits of ["-5", "1.5", "many"]) {
    expect(await deliver({ metadata: { credits } })).toBe(400);
  }
  expect(await deliver({ payment_status: "unpaid" })).toBe(200);
  expect(await readPage(key)).toContain("1,000 of 1,000");
  expect(await deliver({})).toBe(200);
  expect(await readPage(key)).toContain("1,500 of 1,500");
});

it("adds the credits of a purchase that a coupon has paid in full", async () => {
  const { key } = await signUp("dan");
  const session = {
    ...createSession("dan", "coupon"),
    payment_intent: null,
    payment_status: "no_payment_required",
  };
  for (const _ of [1, 2]) {
    expect(await sendEvent("checkout.session.completed", session)).toBe(200);
  }
  expect(await readPage(key)).toContain("1,500 of 1,500");
});

it("removes the credits for the refunded share of a purchase, in whatever order the events arrive", async () => {
  const { key } = await signUp("eve");
  await sendEvent("checkout.session.completed", createSession("eve", "2"));
  expect(await Promise.all([400, 100, 400].map((cents) => sendRefund("2", cents)))).toEqual([200, 200, 200]);
  expect(await readPage(key)).toContain("1,300 of 1,300");
  for (const cents of [1_000, 400]) {
    await sendRefund("2", cents);
  }
  expect(await readPage(key)).toContain("1,000 of 1,000");

  expect(await sendRefund("3", 500)).toBe(200);
  await sendEvent("checkout.session.completed", createSession("eve", "3"));
  expect(await readPage(key)).toContain("1,250 of 1,250");
});

it("follows failed refunds and chargebacks, also if an event arrives again later", async () => {
  const { key } = await signUp("fay");
  await sendEvent("checkout.session.completed", createSession("fay", "4"));
  await sendRefund("4", 400);
  for (const [type, id, amount, status, total] of [
    ["refund.failed", "re_1", 400, "failed", "1,500"],
    ["refund.created", "re_1", 400, "succeeded", "1,500"],
    ["refund.created", "re_2", 400, "succeeded", "1,300"],
    ["charge.dispute.funds_withdrawn", "du_1", 1_000, "needs_response", "1,000"],
    ["charge.dispute.funds_reinstated", "du_1", 1_000, "won", "1,300"],
    ["charge.dispute.funds_withdrawn", "du_1", 1_000, "needs_response", "1,300"],
  ] as const) {
    expect(await sendEvent(type, { id, payment_intent: "pi_4", amount, status })).toBe(200);
    expect(await readPage(key), type).toContain(`${total} of ${total}`);
  }
}, 60_000);

it("charges nothing for invalid requests, and responds to bad input with a client error", async () => {
  const { id, key } = await signUp("cho");
  const customer = { Authorization: `Bearer ${key}` };
  const cases: [number, ...Parameters<typeof send>][] = [
    [400, "POST", "/v1/slugs", "{", customer],
    [400, "POST", "/v1/slugs", "null", customer],
    [400, "POST", "/v1/slugs", { titles: [] }, customer],
    [400, "POST", "/v1/slugs", { titles: [1] }, customer],
    [400, "POST", "/v1/summaries", { text: 5 }, customer],
    [401, "POST", "/v1/slugs", { titles: ["a"] }, {}],
    [401, "DELETE", "/admin/accounts/cho", undefined, customer],
    [400, "PUT", "/admin/accounts/cho/jobs/1/runs/1", {}],
    [400, "PUT", "/admin/accounts/cho/jobs/1/runs/1", { credits: -5 }],
    [404, "DELETE", "/admin/accounts/nobody"],
    [401, "GET", "/account", undefined, {}],
    [401, "GET", "/admin/accounts/cho/invoice", undefined, customer],
    [400, "PUT", "/admin/accounts/cho", { plan: "toString" }],
    [400, "PUT", "/admin/accounts/cho", { plan: "pro", anchor: "soon" }],
    [400, "POST", "/admin/accounts/cho/import", { used: "many" }],
    [400, "PUT", "/admin/accounts/cho/refunds/1", { credits: 5 }],
    [400, "PUT", "/admin/accounts/cho/refunds/1", { credits: 5, chargedAt: "soon" }],
    [400, "GET", "/admin/accounts/cho/invoice?at=soon"],
    [404, "GET", "/admin/accounts/nobody/invoice"],
    [404, "DELETE", "/admin/accounts/cho/keys/unknown"],
  ];
  for (const [status, ...request] of cases) {
    expect([(await send(...request)).status, request]).toEqual([status, request]);
  }
  expect(await readPage(key)).toContain("1,000 of 1,000");
  expect((await send("DELETE", `/admin/accounts/cho/keys/${id}`)).status).toBe(204);
  expect((await send("POST", "/v1/slugs", { titles: ["a"] }, customer)).status).toBe(401);
});
