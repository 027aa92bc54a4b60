/** Pages and overviews of usage beside version 0.12.0, whose collectors do not know them. */
import { expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { deployLargeUsage, getExpectedSums, sumByKey } from "../support/large-usage.ts";
import { callApi } from "../support/requests.ts";

it.runIf(PREVIOUS)(
  "a collector of 0.12.0 has all usage, but its whole report is not taken for a page",
  async () => {
    const { site } = await deployLargeUsage();
    await site.redeployObjects({ source: PREVIOUS, constants: undefined });
    const isolate = site.startIsolate();
    for (const query of ["cursor=start", "overview=2027-01"]) {
      expect((await callApi(isolate, `/v1/usage?rule=api&${query}`)).status).toBe(503);
    }
    expect(sumByKey((await callApi(isolate, "/v1/usage?rule=api")).body.usage)).toEqual(getExpectedSums());
  },
);
