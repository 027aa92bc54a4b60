/** The routers of the Agents SDK and PartyServer forward a visitor's request to any Durable Object binding. */
import { get } from "node:http";
import { expect, inject, it } from "vitest";
import { buildConfig, createProject, onecount } from "../package/tools.ts";
import { startWorker } from "./projects.ts";

/** `X-Forwarded-Origin` lets a visitor choose the URL's origin, as a forged `Host` header could behind a proxy. */
const CODE = `
import { routeAgentRequest } from "agents";
import { createLimiter, KeyOwner as Owner } from "onecount";
import { routePartykitRequest } from "partyserver";

export class KeyOwner extends Owner {
  countRows() {
    return [...this.ctx.storage.kv.list()].length;
  }
}

export default createLimiter().protect({
  async fetch(incoming, env) {
    const { origin, pathname, search } = new URL(incoming.url);
    if (pathname === "/rows")
      return Response.json(await (env.KEY_OWNER ?? env.KeyOwner).getByName("invented").countRows());
    const request = new Request((incoming.headers.get("X-Forwarded-Origin") ?? origin) + pathname + search, incoming);
    return (await routeAgentRequest(request, env)) ?? (await routePartykitRequest(request, env)) ?? new Response("ok");
  },
});
`;

const UPGRADE = {
  Connection: "Upgrade",
  Upgrade: "websocket",
  "Sec-WebSocket-Version": "13",
  "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
};

/** Resolves to the status of a WebSocket handshake. */
const openSocket = (url: string, headers: object): Promise<number | undefined> =>
  new Promise((resolve, reject) => {
    get(url, { headers: { ...UPGRADE, ...headers }, agent: false })
      .on("upgrade", (response, socket) => {
        socket.destroy();
        resolve(response.statusCode);
      })
      .on("response", (response) => resolve(response.resume().statusCode))
      .on("error", reject);
  });

it.runIf(inject("isInstalled")).each([
  // `check` advises this binding for such a date.
  { binding: "KEY_OWNER", date: "2025-06-01" },
  { binding: "KeyOwner", date: "2026-01-01" },
])(
  "the routers cannot forward a client's request to a Durable Object through the binding $binding",
  async ({ binding, date }) => {
    const folder = createProject(`third-party/routers-${date}`, {
      "src/index.ts": CODE,
      "wrangler.jsonc": buildConfig("routers", {
        compatibility_date: date,
        compatibility_flags: ["nodejs_compat"],
        durable_objects: { bindings: [{ name: binding, class_name: "KeyOwner" }] },
        vars: { RULES: { page: { match: { path: "/page" }, limit: 2, window: "1h" } } },
      }),
    });
    const { url } = await startWorker(folder);

    for (const prefix of ["agents", "parties"]) {
      for (const origin of [url, "https://hub", "https://object"]) {
        for (const room of ["weur", "invented", "weur/watch", "weur/live", "weur/listWindows"]) {
          const target = `${url}/${prefix}/key-owner/${room}?schema=99`;
          const headers = { "X-Forwarded-Origin": origin };
          expect(await openSocket(target, headers), `${origin} ${target}`).toBe(403);
          const response = await fetch(target, { method: "POST", headers });
          expect([response.status, await response.text()]).toEqual([
            403,
            expect.stringContaining("Onecount"),
          ]);
        }
      }
    }
    expect(await (await fetch(`${url}/rows`)).json()).toBe(0);

    const { stdout, stderr, code } = await onecount(folder, "check");
    expect(code, stdout + stderr).toBe(0);
    expect(stdout + stderr).not.toMatch(/routeAgentRequest|routePartykitRequest/);
  },
);
