/** The Workers of examples/integrations under `wrangler dev`, called by each library's own client where it has one. */
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, inject, it, onTestFinished } from "vitest";
import { tsc } from "../package/compile.ts";
import { RELEASED_SOURCE } from "../package/released-package.ts";
import { copyExample, type DevServer, getStatuses, onecount, ROOT, replaceInFile } from "../package/tools.ts";
import { createSignIn, importPackage, startWorker } from "./projects.ts";

const createProject = (name: string): string => copyExample("integrations", `third-party/${name}`);

it("the example depends on the package versions that these tests install", () => {
  const read = (folder: string) => JSON.parse(readFileSync(join(ROOT, folder, "package.json"), "utf8"));
  const { onecount: tarball, ...others } = read("examples/integrations").dependencies;
  expect(tarball).toBe(`file:../onecount-${read(".").version}.tgz`);
  expect(read("test/integrations/packages").dependencies).toMatchObject(others);
});

describe.runIf(inject("isInstalled"))("with the real packages", () => {
  it("the example compiles, and passes `onecount check`", async () => {
    const folder = createProject("types");
    expect(tsc(folder, "-p", ".")).toBe("");
    expect(await onecount(folder, "check", "--strict")).toMatchObject({ code: 0, stderr: "" });
  });

  it.skipIf(RELEASED_SOURCE === undefined)("the example of version 0.12.0 compiles", () => {
    const folder = join(inject("projects"), "third-party/released");
    cpSync(join(RELEASED_SOURCE ?? "", "examples/integrations"), folder, { recursive: true });
    expect(tsc(folder, "-p", ".")).toBe("");
  });

  it("Better Auth applies its built-in and custom limits, for each IP address", async () => {
    const folder = createProject("better-auth");
    const customRules = `customRules: {
      "/ok": { window: 3_600, max: 1.5 },
      "/get-session": { window: 3_600, max: Infinity },
      "/error": { window: 7_200, max: 0 },
    },`;
    replaceInFile(join(folder, "src/better-auth.ts"), "customStorage:", `${customRules} customStorage:`);
    const secret = `BETTER_AUTH_SECRET:${crypto.randomUUID()}`;
    const { url, printed } = await startWorker(folder, "src/better-auth.ts", "--var", secret);
    const signIn = (ip: string, path = "sign-in/email") =>
      fetch(`${url}/api/auth/${path}`, createSignIn(url, ip));

    // The built-in limit is 3 in 10 s. A slow machine can need longer than that, and then tries again.
    let responses: Response[] = [];
    for (let client = 1, elapsed = Number.POSITIVE_INFINITY; elapsed >= 9_000; client += 1) {
      const start = Date.now();
      responses = [];
      while (responses.length < 4) {
        responses.push(await signIn(`203.0.113.${client}`));
      }
      elapsed = Date.now() - start;
    }
    expect(responses.map(({ status }) => status)).toEqual([401, 401, 401, 429]);
    expect(responses[3]?.headers.get("X-Retry-After")).toMatch(/^([1-9]|10|11)$/);
    expect((await signIn("198.51.100.1")).status).toBe(401);

    const init = { headers: { "CF-Connecting-IP": "198.51.100.2" } };
    expect(await getStatuses(3, `${url}/api/auth/ok`, init)).toEqual([200, 200, 429]);
    expect(await getStatuses(2, `${url}/api/auth/get-session`, init)).toEqual([200, 200]);
    const refused = await fetch(`${url}/api/auth/error`, init);
    expect([refused.status, refused.headers.get("X-Retry-After")]).toEqual([429, "7200"]);
    expect(printed()).not.toMatch(/bad-config|-fault/);
  });

  /** Starts the recipe with an older Better Auth, after a type check. */
  async function startOlderBetterAuth(version: string): Promise<DevServer> {
    const folder = createProject(`better-auth-${version}`);
    const file = join(folder, "src/better-auth.ts");
    replaceInFile(file, '"better-auth"', `"better-auth-${version}"`);
    replaceInFile(
      file,
      "customStorage:",
      'customRules: { "/ok": { window: 3_600, max: 2 } }, customStorage:',
    );
    expect(tsc(folder, "-p", ".")).toBe("");
    return startWorker(folder, "src/better-auth.ts", "--var", `BETTER_AUTH_SECRET:${crypto.randomUUID()}`);
  }

  it("Better Auth 1.6 compiles, and applies its limits", async () => {
    const { url } = await startOlderBetterAuth("1.6");
    expect(await getStatuses(3, `${url}/api/auth/ok`)).toEqual([200, 200, 429]);
  });

  it("Better Auth 1.4 fails with the version that the adapter needs", async () => {
    const { url } = await startOlderBetterAuth("1.4");
    expect(await (await fetch(`${url}/api/auth/ok`)).text()).toContain("needs Better Auth 1.6.17 or later");
  });

  it("tRPC counts each call of a batch, under the procedure's own rule", async () => {
    interface Client {
      search: { query(): Promise<unknown> };
      sendInvite: { mutate(): Promise<unknown> };
    }
    const { createTRPCClient, httpBatchLink } = await importPackage<{
      createTRPCClient(options: object): Client;
      httpBatchLink(options: object): unknown;
    }>("@trpc/client");
    const { url } = await startWorker(createProject("trpc"), "src/trpc.ts");
    const connect = (ip: string): Client =>
      createTRPCClient({
        links: [httpBatchLink({ url: `${url}/trpc`, headers: { "CF-Connecting-IP": ip } })],
      });
    const client = connect("203.0.113.1");
    const batch = Array.from({ length: 7 }, () =>
      client.sendInvite.mutate().catch((error) => error.data.code),
    );
    expect((await Promise.all(batch)).toSorted()).toEqual([
      ...Array(5).fill("Sent"),
      ...Array(2).fill("TOO_MANY_REQUESTS"),
    ]);
    expect(await client.search.query()).toEqual([]);
    expect(await connect("203.0.113.2").sendInvite.mutate()).toBe("Sent");
  });

  it("an MCP server limits each tool separately, and tells the model when to retry", async () => {
    interface McpClient {
      connect(transport: object): Promise<void>;
      close(): Promise<void>;
      listTools(): Promise<{ tools: object[] }>;
      callTool(call: object): Promise<{ isError?: boolean; content: { text: string }[] }>;
    }
    const { Client, StreamableHTTPClientTransport } = await importPackage<{
      Client: new (info: object) => McpClient;
      StreamableHTTPClientTransport: new (url: URL, options: object) => object;
    }>("@modelcontextprotocol/client");
    const folder = createProject("mcp");
    replaceInFile(join(folder, "src/mcp.ts"), 'limit: 60, window: "1m"', 'limit: 1, window: "forever"');
    const { url } = await startWorker(folder, "src/mcp.ts");
    const connect = async (ip: string): Promise<McpClient> => {
      const client = new Client({ name: "test", version: "1.0.0" });
      const requestInit = { headers: { "CF-Connecting-IP": ip } };
      await client.connect(new StreamableHTTPClientTransport(new URL("/mcp", url), { requestInit }));
      onTestFinished(() => client.close());
      return client;
    };
    const client = await connect("203.0.113.1");
    const report = { name: "create_report", arguments: { topic: "sales" } };
    const results = [];
    while (results.length < 4) {
      results.push(await client.callTool(report));
    }
    expect(results.map(({ isError = false }) => isError)).toEqual([false, false, false, true]);
    expect(results[3]?.content[0]?.text).toMatch(/^Rate limit exceeded\. Try again in [1-9]\d* seconds\.$/);
    expect(await client.callTool({ name: "search", arguments: { query: "sales" } })).toEqual({
      content: [{ type: "text", text: "Results for sales" }],
    });
    // No wait ends a limit in total.
    expect(await client.callTool({ name: "search", arguments: { query: "sales" } })).toMatchObject({
      content: [{ text: "Rate limit exceeded." }],
    });
    expect((await client.listTools()).tools).toHaveLength(2);
    expect((await (await connect("203.0.113.2")).callTool(report)).isError).toBeUndefined();
  });
});
