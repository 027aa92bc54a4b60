import { expect, it } from "vitest";
import { listWranglerCopies } from "../../../../cli/config/wrangler-version.ts";
import { enterProject, write } from "../../temp-project.ts";

it.each([
  ["^4.20.0", { version: "4.20.0", isTooOld: false }],
  ["~4.20.0", { version: "4.20.0", isTooOld: true }],
  ["4.x", { version: "4.0.0", isTooOld: false }],
  ["4.40.0-beta.1", { version: "4.40.0-beta.1", isTooOld: false }],
  [">=3.50 <4", { version: "3.50.0", isTooOld: true }],
  ["^3.50.0 || ^4.40.0", { version: "3.50.0", isTooOld: false }],
  [">=3", undefined],
  ["latest", undefined],
  ["catalog:", undefined],
])("reads the range %s of Wrangler", (wrangler, copy) => {
  enterProject();
  write({ "package.json": { devDependencies: { wrangler } } });
  expect(listWranglerCopies(".")).toEqual(copy === undefined ? [] : [{ package: "wrangler", ...copy }]);
});
