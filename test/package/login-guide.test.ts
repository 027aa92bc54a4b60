/** Runs the Workers of docs/guides/login.md, with the rules that the quick start leaves in the configuration. */
import { describe, expect, it, onTestFinished } from "vitest";
import { findSectionBlocks, readRepositoryFile } from "./docs.ts";
import { buildConfig, createProject, getStatuses } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const PAGE = readRepositoryFile("docs/guides/login.md");
const RULES = { demo: { match: { path: "/onecount-demo" }, limit: 5, window: "1h" } };

const readSample = (heading: string): string => findSectionBlocks(PAGE, heading)[0]?.code ?? "";

const WITH_HONO = readSample("Limit failed logins").replace("return false;", 'return password === "right";');
const WITHOUT_HONO = `${readSample("Without Hono")}
async function handleRequest(request: Request): Promise<Response> {
  if (request.method !== "POST") return new Response(null, { status: 404 });
  return new Response(null, { status: (await request.formData()).get("password") === "right" ? 200 : 401 });
}`;

/** Starts a Worker, and returns its URL. */
async function start(name: string, code: string): Promise<string> {
  const files = { "src/index.ts": code, "wrangler.jsonc": buildConfig(name, { vars: { RULES } }) };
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

describe.each([
  ["with-hono", WITH_HONO],
  ["without-hono", WITHOUT_HONO],
])("the sample %s", (name, code) => {
  it("counts only the failed logins of an IP address, and keeps applying the configured rules", async () => {
    const url = await start(`${name}-ip`, code);
    expect(await getStatuses(12, `${url}/login`, login("ann", "right"))).toEqual(repeat(12, 200));
    expect(await getStatuses(7, `${url}/login`, login("ann", "wrong"))).toEqual([
      ...repeat(5, 401),
      429,
      429,
    ]);
    expect(await getStatuses(6, `${url}/onecount-demo`)).toEqual([...repeat(5, 404), 429]);
  });

  it("limits failed logins to one account from many IP addresses", async () => {
    const url = await start(`${name}-account`, code);
    const statuses: number[] = [];
    for (let host = 1; host <= 12; host += 1) {
      const attempt = login(host % 2 === 0 ? "ann" : " Ann", "wrong", `198.51.100.${host}`);
      statuses.push(...(await getStatuses(1, `${url}/login`, attempt)));
    }
    expect(statuses).toEqual([...repeat(10, 401), 429, 429]);
    expect(await getStatuses(1, `${url}/login`, login("bob", "right"))).toEqual([200]);
  });
});

it("a reset clears the failed logins that the middleware has counted", async () => {
  const resetRoute = `app.post("/reset", async (c) => {
    await Promise.all([limiter.reset("login-ip", "203.0.113.9"), limiter.reset("login-account", "ann")]);
    return c.text("Done");
  });`;
  const url = await start("reset", WITH_HONO.replace("export default", `${resetRoute}\nexport default`));
  // Together, the rounds exceed the account's limit too.
  for (let round = 0; round < 3; round += 1) {
    expect(await getStatuses(6, `${url}/login`, login("ann", "wrong"))).toEqual([...repeat(5, 401), 429]);
    expect(await getStatuses(1, `${url}/reset`, { method: "POST" })).toEqual([200]);
  }
});
