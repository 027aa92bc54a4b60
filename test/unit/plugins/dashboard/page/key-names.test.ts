import { expect, it } from "vitest";
import { formatClientKey } from "../../../../../plugins/dashboard/page/key-names.ts";

it.each([
  ["key=R%26D 100%25", "key=R&D 100%"],
  ["key=a%2526b", "key=a%26b"],
  ["ip=203.0.113.9&path=/a%2520b", "ip=203.0.113.9&path=/a%20b"],
  ["key=a%26b%2…", "key=a&b…"],
  ["key=line%0abreak", "key=line\\u000abreak"],
  ["typed%26text", "typed%26text"],
  [`hash=${"0".repeat(16)}3fa29c1e${"0".repeat(12)}`, "IP address 3fa29c1e (hashed)"],
])("shows %s as %s", (key, name) => {
  expect(formatClientKey(key)).toBe(name);
});
