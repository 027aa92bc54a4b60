/** The dashboard's text about the effect of another limit. */
import { expect, it } from "vitest";
import { describeWhatIf } from "../../../../../../plugins/dashboard/page/rules/what-if-text.ts";

it('the estimate for another limit does not say "no clients" while clients are being rejected', () => {
  const demand = { share: 0.01, clients: 250, peaks: [9, 3] };
  expect(describeWhatIf(demand, 20, 0)).toMatch(/^Probably no clients would have been rejected/);
  expect(describeWhatIf(demand, 20, 3)).toMatch(
    /^3 clients are limited now\. Probably at most 367 clients would/,
  );
  expect(describeWhatIf(demand, 20, 1_801)).toBe(
    "1,801 clients are limited now. 0 of 250 audited clients exceeded this limit in the last 24 hours.",
  );
});
