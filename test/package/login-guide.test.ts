/** Runs the Workers of docs/guides/login.md, with the rules that the quick start leaves in the configuration. */
import { parse as parseToml } from "smol-toml";
import { expect, it, onTestFinished } from "vitest";
import { findSectionBlocks, readRepositoryFile } from "./docs.ts";
import { buildConfig, createProject, getStatuses } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const PAGE = readRepositoryFile("docs/guides/login.md");
const RULES = { demo: { match: { path: "/onecount-demo" }, limit: 5, window: "1h" } };

const readSample = (heading: string): string => findSectionBlocks(PAGE, heading)[0]?.code ?? "";

const SAMPLE = readSample("Limit failed logins").replace(
  "return undefined;",
  'if (password === "down") throw new DatabaseError(); if (password === "throw") throw new Error("wrong"); return password === "right" ? { name: email } : undefined;',
);

/** A handler behind the guide's rules for responses. It accepts the password in a form, or as Basic authentication. */
const ORIGIN = `import { createLimiter } from "onecount";
export { KeyOwner } from "onecount";
export default createLimiter().protect(async (request) => {
  const isRight = request.headers.get("Authorization") === "Basic right" || (await request.text()).endsWith("right");
  return new Response(null, { status: isRight ? 200 : 401 });
});`;

const readRules = (heading: string): object => Object(parseToml(readSample(heading)).vars).RULES;

/** Starts a Worker, and returns its URL. */
async function start(name: string, code: string, rules: object = RULES): Promise<string> {
  const files = { "src/index.ts": code, "wrangler.jsonc": buildConfig(name, { vars: { RULES: rules } }) };
  const worker = await startInWorkerd(createProject(`login-guide/${name}`, files));
  onTestFinished(worker.stop);
  return worker.url;
}

const repeat = (count: number, status: number): number[] => Array(count).fill(status);

const login = (email: string, password: string, ip = "203.0.113.9"): RequestInit => ({
  method: "POST",
  headers: { "CF-Connecting-IP": ip },
  body: new URLSearchParams({ email, password }),
});

it("counts only the failed logins of an IP address, and keeps applying the configured rules", async () => {
  const url = await start("ip", SAMPLE);
  expect(await getStatuses(12, `${url}/login`, login("ann", "right"))).toEqual(repeat(12, 200));
  expect(await getStatuses(7, `${url}/login`, login("ann", "wrong"))).toEqual([...repeat(5, 401), 429, 429]);
  expect(await getStatuses(6, `${url}/onecount-demo`)).toEqual([...repeat(5, 404), 429]);
});

it("limits failed logins to one account from many IP addresses", async () => {
  const url = await start("account", SAMPLE);
  const statuses: number[] = [];
  for (let host = 1; host <= 12; host += 1) {
    const attempt = login(host % 2 === 0 ? "ann" : " Ann", "wrong", `198.51.100.${host}`);
    statuses.push(...(await getStatuses(1, `${url}/login`, attempt)));
  }
  expect(statuses).toEqual([...repeat(10, 401), 429, 429]);
  expect(await getStatuses(1, `${url}/login`, login("bob", "right"))).toEqual([200]);
});

it("counts an error of the password check, but not an outage of the database", async () => {
  const url = await start("errors", SAMPLE);
  expect(await getStatuses(7, `${url}/login`, login("ann", "down"))).toEqual(repeat(7, 500));
  expect(await getStatuses(6, `${url}/login`, login("ann", "throw"))).toEqual([...repeat(5, 500), 429]);
});

it("a reset clears the failed logins", async () => {
  const reset = `if (request.url.endsWith("/reset"))
    return Response.json(await Promise.all([limiter.reset("login-ip", "203.0.113.9"), limiter.reset("login-account", "ann")]));`;
  const url = await start("reset", SAMPLE.replace("const isLogin", `${reset}\nconst isLogin`));
  // Together, the rounds exceed the account's limit too.
  for (let round = 0; round < 3; round += 1) {
    expect(await getStatuses(6, `${url}/login`, login("ann", "wrong"))).toEqual([...repeat(5, 401), 429]);
    expect(await getStatuses(1, `${url}/reset`, { method: "POST" })).toEqual([200]);
  }
});

it("the rule for responses counts only failed logins", async () => {
  const url = await start("responses", ORIGIN, readRules("Count by the response"));
  expect(await getStatuses(7, `${url}/login`, login("ann", "right"))).toEqual(repeat(7, 200));
  expect(await getStatuses(6, `${url}/login`, login("ann", "wrong"))).toEqual([...repeat(5, 401), 429]);
});

it("the rule for Basic authentication counts wrong passwords, but not the challenges before right ones", async () => {
  const url = await start("basic", ORIGIN, readRules("Basic authentication"));
  const download = (count: number, headers = {}) => getStatuses(count, `${url}/files/a`, { headers });
  for (let round = 0; round < 7; round += 1) {
    expect([await download(1), await download(1, { Authorization: "Basic right" })]).toEqual([[401], [200]]);
  }
  expect(await download(6, { Authorization: "Basic wrong" })).toEqual([...repeat(5, 401), 429]);
});
