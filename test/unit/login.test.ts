/** Where the log-in example takes a guess to come from. */
import { expect, it } from "vitest";
import { getNetwork } from "../../examples/login/src/network.ts";

const from = (address: string | undefined, asn?: number) =>
  getNetwork({
    headers: new Headers(address === undefined ? {} : { "CF-Connecting-IP": address }),
    cf: { asn },
  });

it.each([
  ["203.0.113.9", "203.0.113.9"],
  ["2001:db8:1:2:3:4:5:6", "2001:db8:1:2"],
  ["2001:db8::1", "2001:db8:0:0"],
])("%s is of %s", (address, network) => {
  expect(from(address)).toBe(network);
});

it("tells providers apart where addresses are hidden: one guesser must not keep an owner out everywhere", () => {
  expect(from(undefined, 64_500)).not.toBe(from(undefined, 64_501));
});
