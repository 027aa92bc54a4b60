/**
 * The larger examples of version 0.1.0, with today's package. They combine the older entry points in ways that today's examples,
 * which use `createLimiter`, no longer do.
 */
import { once } from "node:events";
import { cpSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { describe, expect, inject, it, onTestFinished } from "vitest";
import { RELEASE_0_1, releasedSource } from "../../loadtest/tools/released.ts";
import { compile } from "./compile.ts";
import { bin, getStatuses, replaceInFile, startDevServer } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const source = releasedSource(RELEASE_0_1);

function copyExample(name: string, purpose = "run"): string {
  const folder = join(inject("projects"), `released-examples-${purpose}`, name);
  cpSync(join(source ?? "", "examples", name), folder, { recursive: true });
  return folder;
}

describe.skipIf(source === undefined)("the examples of version 0.1.0", () => {
  it("compile", () => {
    const names = ["chat", "login", "model-gateway", "nightly-job", "recipes"];
    const folders = names.map((name) => copyExample(name, "types"));
    for (const folder of folders) {
      expect(compile(folder, folders)).toBe("");
    }
  });

  it("login: keyOf reads the form, only failures count, and onDenied renders the page", async () => {
    const { url, stop } = await startInWorkerd(copyExample("login"));
    onTestFinished(stop);
    const createLogin = (account: string, password: string): RequestInit => ({
      method: "POST",
      headers: { "CF-Connecting-IP": "203.0.113.1" },
      body: new URLSearchParams({ account, password }),
    });
    expect(await getStatuses(6, `${url}/login`, createLogin("bob", "x"))).toEqual([
      ...Array(5).fill(401),
      429,
    ]);
    expect(await (await fetch(`${url}/login`, createLogin("BOB", "x"))).text()).toContain("try again</a> in");
    expect(await getStatuses(6, `${url}/login`, createLogin("ann", "correct horse"))).toEqual(
      Array(6).fill(200),
    );
  });

  it("model-gateway: costOf reserves tokens, which the response corrects unless the client disconnects", async () => {
    const provider = createServer(async (request, response) => {
      const { stream } = (await json(request)) as { stream: boolean };
      response.setHeader("Content-Type", stream ? "text/event-stream" : "application/json");
      if (!stream) {
        return void response.end('{"usage":{"total_tokens":100}}');
      }
      const timer = setInterval(() => response.write("data: {}\n\n"), 20);
      response.on("close", () => clearInterval(timer));
    }).listen(0, "127.0.0.1");
    await once(provider, "listening");
    onTestFinished(() => void provider.close());
    const outside = `127.0.0.1:${(provider.address() as AddressInfo).port}`;
    const folder = copyExample("model-gateway");
    replaceInFile(join(folder, "wrangler.toml"), '"1m"', '"1h"');
    const { url, stop } = await startInWorkerd(
      folder,
      { PROVIDER_URL: `http://${outside}`, CLIENT_KEYS: "ann" },
      { externalAddress: outside },
    );
    onTestFinished(stop);
    const complete = (stream: boolean): Promise<Response> =>
      fetch(`${url}/v1/chat/completions`, {
        method: "POST",
        headers: { Authorization: "Bearer ann" },
        body: JSON.stringify({ stream, max_tokens: 6_000 }),
      });
    for (let request = 0; request < 3; request += 1) {
      expect(await (await complete(false)).json()).toEqual({ usage: { total_tokens: 100 } });
    }
    const abandoned = await complete(true);
    expect(abandoned.status).toBe(200);
    await abandoned.body?.cancel();
    expect((await complete(false)).status).toBe(429);
  });

  it("chat: messageLimiter and the itty-router middleware share a counter, with migrations and bindings", async () => {
    const folder = copyExample("chat");
    replaceInFile(join(folder, "wrangler.toml"), 'window = "10s"', 'window = "1h"');
    const { url, stop } = await startDevServer(folder, bin("wrangler"), "dev");
    onTestFinished(stop);
    const post = (path: string, body: object, headers = {}): Promise<Response> =>
      fetch(url + path, { method: "POST", headers, body: JSON.stringify(body) });
    const entered = await post("/enter", { name: "sam", password: "a long password" });
    const headers = { Cookie: entered.headers.get("Set-Cookie")?.split(";")[0] };
    const message = { addressee: "sam", window: "w", text: "hi" };
    const statuses = [(await post("/sam/to/sam", { ...message, number: 1 }, headers)).status];
    const socket = new WebSocket(`${url.replace("http", "ws")}/sam/outbox`, { headers } as never);
    await once(socket, "open");
    while (statuses.length < 11) {
      socket.send(JSON.stringify({ ...message, number: statuses.length + 1 }));
      statuses.push(JSON.parse((await once(socket, "message"))[0].data).status);
    }
    socket.close();
    expect(statuses).toEqual([...Array(10).fill(200), 429]);
  });
});
