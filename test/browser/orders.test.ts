import { afterAll, beforeAll, expect, it } from "vitest";
import { type Cluster, startCluster } from "../../loadtest/cluster/cluster.ts";
import type { SendTrafficResult } from "../../plugins/dashboard/page/cluster-info.ts";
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

/** How the owner's answers come to a client of LHR: `degraded` is what a cut link leaves of them. */
async function decisionsAtLondon(ip: string): Promise<SendTrafficResult["decisions"]> {
  const body = JSON.stringify({ pop: "LHR", ip, path: "/demo", method: "GET", count: 6 });
  return (
    (await (await fetch(`${cluster.url}/api/send`, { method: "POST", body })).json()) as SendTrafficResult
  ).decisions;
}

describeInBrowser("a page of another local port", () => {
  it.each(["fetch", "form"])("cannot cut a link with a %s", async (way) => {
    const { page } = await openPage(`http://127.0.0.1:${other.port}/`);
    const answered = page.waitForResponse(`${cluster.url}/api/fault`);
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
      [way, `${cluster.url}/api/fault`],
    );
    expect((await answered).status()).toBe(403);
    expect(await decisionsAtLondon(way === "fetch" ? "203.0.113.1" : "203.0.113.2")).not.toHaveProperty(
      "degraded",
    );
    await page.context().close();
  });
});
