/**
 * Follows the manual with its own configuration, and with whatever its install commands get from the registry today.
 * An install that fails is a failure too, because a conflict with a new version looks just like that.
 */
import { copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, inject, it, onTestFinished } from "vitest";
import { extractFiles, findSectionBlocks, QUICK_START, readRepositoryFile } from "../package/docs.ts";
import {
  addLimits,
  code,
  goLive,
  runInit,
  runScript,
  tryWorker,
  writeFiles,
} from "../package/manual-steps.ts";
import { replaceInFile, startDevServer } from "../package/tools.ts";
import { MODEL_TOKENS, startModel } from "./model.ts";

// The project is not in `inject("projects")`, where it would find this repository's packages.
const parent = mkdtempSync(join(tmpdir(), "onecount-manual-"));
const project = join(parent, "hello");
const main = join(project, "src/index.ts");

const run = (script: string): Promise<string> => runScript(project, script);
const readBlock = (page: string, heading: string, index = 0): string =>
  code(findSectionBlocks(page, heading).at(index));

/** Runs the install commands in a page's sentences. Without `@latest`, npm would choose an older version to avoid a conflict. */
async function installPackages(page: string): Promise<void> {
  for (const [, args = ""] of page.matchAll(/`npm install ([^`]+)`/g)) {
    const latest = args.split(" ").map((arg) => (arg.startsWith("-") ? arg : `${arg}@latest`));
    await run(`npm install ${latest.join(" ")}`);
  }
}

beforeAll(async () => {
  copyFileSync(inject("tarball"), join(parent, basename(inject("tarball"))));
  await runScript(parent, readBlock(QUICK_START, "1. Install"));
  await runInit(project);
  await run("npx wrangler types && mkdir ../start && cp -R src tsconfig.json wrangler.jsonc ../start");
});

// Each guide continues from the quick start. Only the installed packages stay.
beforeEach(async () => {
  await run("rm -rf src test .wrangler .dev.vars vitest.config.ts *.mjs && cp -R ../start/. .");
});

afterAll(async () => {
  try {
    process.stdout.write(`${await run("npm ls")}\n`);
  } finally {
    rmSync(parent, { recursive: true, force: true });
  }
});

it("the introductory pages lead to a 429, passing tests and a deployment", async () => {
  await tryWorker(project, findSectionBlocks(QUICK_START, "3. See a 429"));
  await addLimits(project, run);
  await goLive(project);
});

it("the login guide's Worker compiles, and rejects the sixth guess", async () => {
  const page = readRepositoryFile("docs/guides/login.md");
  writeFiles(project, extractFiles(page));
  await run("npx tsc && npx --no-install onecount check --strict");
  await tryWorker(project, [
    { language: "sh", code: "npx wrangler dev" },
    ...findSectionBlocks(page, "Try it"),
  ]);
});

describe("the testing guide's tests compile and pass", () => {
  const page = readRepositoryFile("docs/guides/testing.md");
  const files = extractFiles(page);

  it("in Node", async () => {
    writeFiles(project, { ...files, "vitest.config.ts": readBlock(page, "Test your limits", 2) });
    rmSync(join(project, "jest.config.mjs"));
    expect(await run(readBlock(page, "Test your limits", -1))).toMatch(/Tests +3 passed/);
    await run("npx tsc");
  });

  it("in the Workers runtime", async () => {
    writeFiles(project, files);
    rmSync(join(project, "jest.config.mjs"));
    await installPackages(page);
    const types = /add `(".+?")` to `compilerOptions.types`/.exec(page)?.[1];
    replaceInFile(join(project, "tsconfig.json"), '"strict"', `"types": [${types}], "strict"`);
    expect(await run("npx wrangler types && npx tsc && npx vitest run")).toMatch(/Tests +3 passed/);
  });

  it("with Jest", async () => {
    for (const [name, text] of Object.entries(files).filter(([name]) => name !== "vitest.config.ts")) {
      writeFiles(project, {
        [name]: text.replace(
          '} from "vitest";',
          ', afterAll } from "@jest/globals"; afterAll(resetLimiters);',
        ),
      });
    }
    expect(await run(`${readBlock(page, "Use Jest", -1).trim()} 2>&1 && npx tsc`)).toMatch(
      /Tests: +3 passed/,
    );
  });
});

describe("the LLM guide charges the real tokens, and nothing for a failure before any output", () => {
  const page = readRepositoryFile("docs/guides/llm-budgets.md");
  const withMiddleware = readBlock(page, "Give each user a daily budget");
  beforeAll(() => installPackages(page));

  async function expectCharges(model: string): Promise<void> {
    // The budget must not reset if the test runs at midnight.
    replaceInFile(main, 'window: "day"', 'window: "1d", exact: true');
    writeFiles(project, { ".dev.vars": `MODEL_URL=${model}\nMODEL_NAME=m\nMODEL_KEY=unused\n` });
    await run("npx tsc");
    const { url, stop } = await startDevServer(project, "npx", "wrangler", "dev");
    onTestFinished(stop);
    const headers = { Authorization: "Bearer demo" };
    const chat = async (body: string) =>
      (await fetch(`${url}/chat`, { method: "POST", headers, body })).text();
    async function readUsed(): Promise<number> {
      const { remaining } = (await (await fetch(`${url}/budget`, { headers })).json()) as {
        remaining: number;
      };
      return 100_000 - remaining;
    }

    // Together, these requests reserve more than the budget.
    for (const prompt of ["refuse", "fail before output"]) {
      for (let count = 0; count < 25; count += 1) {
        await chat(prompt.padEnd(3_000));
      }
    }
    expect(await chat("Tell me a joke")).toContain("Knock knock");
    await expect.poll(readUsed, { timeout: 30_000 }).toBe(MODEL_TOKENS);

    expect(await chat("fail after output".padEnd(60_000))).toContain("Knock knock");
    expect(await chat("Tell me a joke".padEnd(60_000))).not.toContain("Knock knock");
    expect(await readUsed()).toBeGreaterThan(60_000);
  }

  it("with fetch", async () => {
    writeFiles(project, { "src/index.ts": withMiddleware });
    await expectCharges(await startModel());
  });

  it("with the AI SDK's stream for useChat", async () => {
    const handler = `
      const model = createAnthropic({ baseURL: c.env.MODEL_URL, apiKey: c.env.MODEL_KEY })(c.env.MODEL_NAME);
      const result = streamText({ model, prompt: await c.req.text(), maxOutputTokens: MAX_OUTPUT_TOKENS });
      ${readBlock(page, "Read the token usage")}
      return response;`;
    writeFiles(project, {
      "src/index.ts": `import { createAnthropic } from "@ai-sdk/anthropic";
        import { createUIMessageStreamResponse, streamText, toUIMessageStream } from "ai";
        ${withMiddleware}`,
    });
    replaceInFile(
      main,
      String(/const response = await fetch.*?event-stream" \} \}\);/s.exec(withMiddleware)),
      handler,
    );
    await expectCharges(await startModel());
  });

  it("with the AI SDK and a reservation", async () => {
    const model = await startModel();
    writeFiles(project, { "src/index.ts": readBlock(page, "Without a middleware") });
    replaceInFile(main, "apiKey:", `baseURL: "${model}", apiKey:`);
    const showBudget =
      'if (request.method === "GET") return Response.json(await limiter.peek("tokens", userId));';
    replaceInFile(main, "const prompt", `${showBudget} const prompt`);
    await expectCharges(model);
  });
});
