/** The order of table rows while the pointer is over them. */
import { expect, it } from "vitest";
import { keepStableOrder } from "../../../../../../plugins/dashboard/page/clients/stable-order.ts";

it("keepStableOrder keeps existing rows in place and appends new ones, so that rows do not move under the pointer", () => {
  const lines = (ids: string) => [...ids].map((id) => ({ id }));
  const order = (before: string, now: string, keepsGone: boolean): string =>
    keepStableOrder(lines(before), lines(now), keepsGone)
      .map(({ id }) => id)
      .join("");
  expect(order("abc", "dcab", true)).toBe("abcd");
  expect(order("abc", "ca", true)).toBe("abc");
  expect(order("abc", "ca", false)).toBe("ac");
});
