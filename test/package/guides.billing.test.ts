/** Runs the Workers of the guides to quotas and token budgets, and checks what the text says about them. */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import type { WorkersOptions } from "../cluster/workers.ts";
import { extractFiles, readRepositoryFile } from "./docs.ts";
import { buildConfig, createProject, type DevServer, getStatuses } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const MODEL_TOKENS = 42;
const MODEL_VARIABLES = { MODEL_URL: "http://model.test/", MODEL_NAME: "model", MODEL_KEY: "key" };

/**
 * Starts a guide's main file.
 * @param edit changes the sample, for example to add what the text describes
 */
async function startGuide(
  guide: string,
  name: string,
  options: WorkersOptions = {},
  edit = (code: string) => code,
): Promise<DevServer> {
  const sample = extractFiles(readRepositoryFile(`docs/guides/${guide}.md`))["src/index.ts"] ?? "";
  // No window ends during a test, at any time of day.
  const code = edit(sample).replaceAll(/window: "(?:1m|day|month)"/g, 'window: "1d", exact: true');
  const files = { "src/index.ts": code, "wrangler.jsonc": buildConfig(name, {}) };
  const worker = await startInWorkerd(createProject(`guides/${name}`, files), MODEL_VARIABLES, options);
  onTestFinished(worker.stop);
  return worker;
}

/** Starts a model that streams its usage, or responds with an error status. It receives all of the Worker's calls to `fetch`. */
async function startModel(status = 200): Promise<WorkersOptions> {
  const usage = { prompt_tokens: 2, completion_tokens: MODEL_TOKENS - 2, total_tokens: MODEL_TOKENS };
  const model = createServer((request, response) =>
    request.resume().on("end", () => {
      response.writeHead(status, { "Content-Type": "text/event-stream" });
      response.end(`data: ${JSON.stringify({ choices: [], usage })}\n\ndata: [DONE]\n\n`);
    }),
  );
  await once(model.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void model.close());
  const { port } = model.address() as AddressInfo;
  return { externalAddress: `127.0.0.1:${port}` };
}

const repeat = (count: number, status: number): number[] => Array(count).fill(status);
const signIn = (token: string): RequestInit => ({ headers: { Authorization: `Bearer ${token}` } });

/** Sends prompts, and reads each reply to its end. A client that disconnects is charged the whole reservation. */
async function chat({ url }: DevServer, count: number, bytes: number): Promise<number[]> {
  const statuses: number[] = [];
  while (statuses.length < count) {
    const response = await fetch(`${url}/chat`, {
      ...signIn("demo"),
      method: "POST",
      body: "x".repeat(bytes),
    });
    await response.text();
    statuses.push(response.status);
  }
  return statuses;
}

const expectBudget = ({ url }: DevServer, remaining: number): Promise<void> =>
  expect
    .poll(async () => (await fetch(`${url}/budget`, signIn("demo"))).json(), { timeout: 30_000 })
    .toEqual({ limit: 100_000, remaining });

function expectNoWarnings(worker: DevServer): void {
  expect(worker.printed()).not.toMatch(/bad-config|misplaced-limiter|callback-fault|unread-cost|Uncaught/);
}

it.each([
  ["free", 1_000],
  ["pro", 100_000],
])("the account page shows the remaining quota of the %s plan", async (plan, limit) => {
  const worker = await startGuide("plans-and-quotas", `quota-${plan}`);
  const signedIn = signIn(`${plan}-demo`);
  expect(await getStatuses(1, `${worker.url}/api/hello`)).toEqual([401]);
  expect(await getStatuses(8, `${worker.url}/api/hello`, signedIn)).toEqual(repeat(8, 200));
  const readPage = async (): Promise<string> => (await fetch(`${worker.url}/account`, signedIn)).text();
  await expect.poll(readPage, { timeout: 30_000 }).toContain(`<p>${limit - 8} of ${limit} requests are left`);
  expectNoWarnings(worker);
});

it("the token budget charges the real cost, and rejects a reservation above the remaining quota", async () => {
  const worker = await startGuide("llm-budgets", "tokens", await startModel());
  for (const count of [1, 2]) {
    // The request reserves more than half of the budget.
    expect(await chat(worker, 1, 60_000)).toEqual([200]);
    await expectBudget(worker, 100_000 - count * MODEL_TOKENS);
  }
  // The prompt would fit, but not together with the longest reply.
  expect(await chat(worker, 1, 99_000)).toEqual([429]);
  expectNoWarnings(worker);
});

it("the token budget does not charge a failed request", async () => {
  const worker = await startGuide("llm-budgets", "failed-model", await startModel(500));
  expect(await chat(worker, 1, 10)).toEqual([502]);
  await expectBudget(worker, 100_000);
  expectNoWarnings(worker);
});

it("the token budget works together with a limit on requests", async () => {
  const page = readRepositoryFile("docs/guides/llm-budgets.md");
  const rule = /`(requests: .*?)`/.exec(page)?.[1];
  const names = /`(\["requests".*?)`/.exec(page)?.[1];
  const worker = await startGuide("llm-budgets", "requests", await startModel(), (code) =>
    code
      .replace("tokens: { match", `${rule}, $&`)
      .replace('rateLimit(limiter, "tokens"', `rateLimit(limiter, ${names}`)
      .replace(/cost: \(c\).*?totalTokens;\s+\},/s, "rules: { tokens: { $& } },"),
  );
  expect(await chat(worker, 12, 10)).toEqual([...repeat(10, 200), 429, 429]);
  await expectBudget(worker, 100_000 - 10 * MODEL_TOKENS);
  expectNoWarnings(worker);
});
