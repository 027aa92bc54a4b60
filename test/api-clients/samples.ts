/** Runs the manual's Python and Go samples: against the cluster, and against a server that never responds. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { ROOT } from "../../scripts/entries.ts";
import type { Variables } from "./tools.ts";

export interface Sample {
  /** The language of the code block. */
  readonly language: string;
  /** The sample's timeout, and a replacement that is long enough for a slow machine. */
  readonly timeout: readonly [own: string, long: string];
  /** The line that makes the sample fail open, and the same for failing closed. */
  readonly policy: readonly [open: string, closed: string];
  /** Prepares a program, and returns a function that runs it. */
  build(code: string): Promise<(variables: Variables) => Promise<string>>;
}

function replace(code: string, [before, after]: readonly [string, string]): string {
  assert.ok(code.includes(before), `the sample has no ${before}`);
  return code.replace(before, after);
}

/** @param limit the limit of the rule `mail`. The sample's client must start with an empty counter. */
export async function checkSample(sample: Sample, api: Variables, limit: number): Promise<void> {
  const page = readFileSync(join(ROOT, "docs/reference/http-api.md"), "utf8");
  const [, code = ""] = new RegExp(`^\`\`\`${sample.language}\n(.*?)^\`\`\`$`, "ms").exec(page) ?? [];

  const runPatiently = await sample.build(replace(code, sample.timeout));
  for (let request = 1; request <= limit + 1; request += 1) {
    assert.equal(
      await runPatiently(api),
      request <= limit ? "allowed\n" : "rejected\n",
      `request ${request}`,
    );
  }
  // The client is over its limit now, so only the policy can allow it.
  assert.equal(await runPatiently({ ...api, ONECOUNT_TOKEN: "wrong" }), "allowed\n", "after a 404");

  const server = createServer(() => {}).listen(0, "127.0.0.1");
  await once(server, "listening");
  const silent = { ...api, ONECOUNT_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
  try {
    assert.equal(await (await sample.build(code))(silent), "allowed\n", "failing open");
    assert.equal(
      await (await sample.build(replace(code, sample.policy)))(silent),
      "rejected\n",
      "failing closed",
    );
  } finally {
    server.close().closeAllConnections();
  }
}
