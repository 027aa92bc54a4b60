import { expect, it } from "vitest";
import { rewordForPage } from "../../../../../plugins/dashboard/page/worker-texts.ts";

it.each([
  "the client is in the banned network 198.51.100.0/24. To let it in, unban the network",
  `the client has the site-wide ban hash=${"a".repeat(36)}. To let it in, unban that key under the rule "*", or with --all-rules in the CLI`,
  "the hubs did not reply; repeat the call",
  'no usage is known for this key. If it is a hash, pass all 32 digits with by: "hash", or --hash in the CLI',
  "block_for: expected at least the rule's own 1h, got 1m",
  "idempotencyKey: this key was already used with another amount or operation",
  "key: no site-wide ban has this hash",
])("removes the terms of the API and the CLI from: %s", (text) => {
  const terms = /CLI|--|unban|the call|hash=|\b(?:key|by|block_for|idempotencyKey):/;
  expect(text).toMatch(terms);
  expect(rewordForPage(text)).not.toMatch(terms);
});
