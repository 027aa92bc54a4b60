/** An application may have its own `CORS_ORIGINS`, with entries that the limiter cannot use. */
import { beforeEach, expect, it } from "vitest";
import { enterProject, write } from "../../../temp-project.ts";
import { init } from "../../init/run-init.ts";
import { findWarnings, shop } from "../host-worker.ts";

beforeEach(enterProject);

const WITH_PATTERN = "https://app.example.net,https://*.preview.example.net";

it.each([
  [WITH_PATTERN, 'ignores "https://*.preview.example.net". Only the other entries apply'],
  ["app.example.net", 'ignores "app.example.net". No other origin can read'],
  [7, "ignores 7. No other origin can read"],
  ["https://app\\.example\\.net", "No other origin can read"],
])("check warns about CORS_ORIGINS = %j", (CORS_ORIGINS, text) => {
  expect(findWarnings({ vars: { ...shop.vars, CORS_ORIGINS } })).toMatchObject([
    { kind: "ignored-origin", field: "CORS_ORIGINS", text: expect.stringContaining(text) },
  ]);
});

it("init proceeds, and shows the warning", async () => {
  const vars = { CORS_ORIGINS: WITH_PATTERN };
  write({
    "package.json": "{}",
    "wrangler.jsonc": JSON.stringify({
      name: "shop",
      main: "index.js",
      compatibility_date: "2026-10-06",
      vars,
    }),
    "index.js": "export default { fetch: (request, env) => new Response(env.CORS_ORIGINS) };\n",
  });
  expect(await init()).toMatchObject({ status: 0, stderr: expect.stringContaining("the limiter ignores") });
});
