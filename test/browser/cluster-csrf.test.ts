import { afterAll, beforeAll, expect, it } from "vitest";
import { type Cluster, startCluster } from "../../loadtest/cluster/cluster.ts";
import type { SendTrafficResult } from "../../plugins/dashboard/page/demo/cluster-info.ts";
import { describeInBrowser, openPage, serveHtml, useBrowser } from "./browser.ts";

let cluster: Cluster;
let other: Awaited<ReturnType<typeof serveHtml>>;
useBrowser();
beforeAll(async () => {
  cluster = await startCluster({ demo: true, pops: ["LHR"] });
  other = await serveHtml("<p>Another site");
});
afterAll(async () => {
  await cluster?.stop();
  other?.stop();
});

/** Returns how LHR decides a client's requests. They would be `degraded` if its link to the owners were cut. */
async function getDecisionsAtLondon(ip: string): Promise<SendTrafficResult["decisions"]> {
  const body = JSON.stringify({ pop: "LHR", ip, path: "/demo", method: "GET", count: 6 });
  return (
    (await (await fetch(`${cluster.url}/api/send`, { method: "POST", body })).json()) as SendTrafficResult
  ).decisions;
}

describeInBrowser("a page on another local port", () => {
  it.each(["fetch", "form"])("cannot inject a fault into the local cluster with a %s", async (method) => {
    const { page } = await openPage(`http://127.0.0.1:${other.port}/`);
    const response = page.waitForResponse(`${cluster.url}/api/fault`);
    await page.evaluate(
      ([how, to = ""]) => {
        if (how === "fetch") {
          void fetch(to, { method: "POST", mode: "no-cors", body: '{"cut":["LHR","owner"]}' });
          return;
        }
        // The field's name and value, with "=" between them, are JSON.
        const form = document.createElement("form");
        Object.assign(form, { method: "post", action: to, enctype: "text/plain" });
        const field = document.createElement("input");
        Object.assign(field, { name: '{"cut":["LHR","owner"],"', value: '":1}' });
        form.append(field);
        document.body.append(form);
        form.submit();
      },
      [method, `${cluster.url}/api/fault`],
    );
    expect((await response).status()).toBe(403);
    expect(await getDecisionsAtLondon(method === "fetch" ? "203.0.113.1" : "203.0.113.2")).not.toHaveProperty(
      "degraded",
    );
    await page.context().close();
  });
});
