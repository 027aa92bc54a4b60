/** Runs a `key` function that reads the request body against attempts to bypass the limit. */

import { afterAll, beforeAll, expect, it } from "vitest";
import { buildConfig, createProject, type DevServer } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

/** A Worker that parses its login form with `request.formData()`. */
const WORKER = `
import { createLimiter, REFUSE, type SmallBody } from "onecount";
export { KeyOwner } from "onecount";

async function key(_request: Request, { body }: { body: SmallBody }) {
  const accounts = (await body.formData())?.getAll("account") ?? [];
  return accounts.length === 1 ? String(accounts[0]).trim().toLowerCase() : REFUSE;
}

async function site(request: Request): Promise<Response> {
  const form = await request.formData().catch(() => new FormData());
  const account = String(form.get("account")).trim().toLowerCase();
  return new Response(account, { status: form.get("password") === "correct horse" ? 200 : 401 });
}

export default createLimiter().protect(site, { key });
`;
const LIMIT = 5;

let worker: DevServer;
beforeAll(async () => {
  const rule = { match: { path: "/login", methods: ["POST"] }, window: "1h" };
  const folder = createProject("key-from-body", {
    "src/index.ts": WORKER,
    "wrangler.jsonc": buildConfig("key-from-body", {
      vars: { RULES: { login: { ...rule, limit: LIMIT } } },
    }),
  });
  worker = await startInWorkerd(folder);
});
afterAll(() => worker?.stop());

let attempts = 0;
/** Sends a login attempt from a new IP address. */
async function guess(body: string | URLSearchParams | FormData, type?: string): Promise<string> {
  attempts += 1;
  const headers = { "CF-Connecting-IP": `198.51.100.${attempts}`, ...(type && { "Content-Type": type }) };
  const response = await fetch(`${worker.url}/login`, { method: "POST", headers, body });
  return `${response.status} ${response.status === 401 ? await response.text() : ""}`.trim();
}

const URL_ENCODED = "application/x-www-form-urlencoded";
const multipart = (...accounts: readonly string[]): FormData => {
  const form = new FormData();
  for (const account of accounts) {
    form.append("account", account);
  }
  form.append("password", "guess");
  return form;
};

it("a `key` function that reads the form allows five login attempts per account, however the form is encoded", async () => {
  const results: string[] = [];
  for (const account of ["ann", "Ann", " ANN"]) {
    results.push(await guess(new URLSearchParams({ account })));
  }
  for (let attempt = 0; attempt < 4; attempt += 1) {
    results.push(await guess(multipart("ann")));
  }
  expect(results).toEqual([...Array(LIMIT).fill("401 ann"), "429", "429"]);
  expect(await guess(multipart("bob"))).toBe("401 bob");

  const padding = "x".repeat(70_000);
  const others = [
    await guess(`account=ann&padding=${padding}`, URL_ENCODED),
    await guess(`padding=${padding}&account=ann`, URL_ENCODED),
    await guess("account=x1&account=ann", URL_ENCODED),
    await guess("account=ann&account=x1", URL_ENCODED),
    await guess("\uFEFFaccount=x1&account=ann", URL_ENCODED),
    await guess(multipart("x1", "ann")),
    await guess("account=ann", "text/plain"),
    await guess("password=guess", URL_ENCODED),
  ];
  expect(others.filter((result) => result === "401 ann")).toEqual([]);
  expect(others.filter((result) => result !== "403").length).toBeLessThanOrEqual(1);
});
