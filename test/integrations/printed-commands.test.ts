/** Runs the printed deployments with tools that the repository does not install, against a mock of Cloudflare's API. */
import { describe, expect, inject, it } from "vitest";
import { startAccount } from "../package/cloudflare-api.ts";
import { runShell } from "../package/init-output.ts";
import { describeSetup, expectPrintedDeployments, expectSafeUpload } from "../package/printed-deployment.ts";
import { createProject, onecount } from "../package/tools.ts";

const VITE = {
  name: "vite",
  deploy: (env = "") => `CLOUDFLARE_ENV=${env} npm run build && npx wrangler deploy`,
  manifest: {
    scripts: { build: "vite build" },
    devDependencies: { "@cloudflare/vite-plugin": "^1.72.0", vite: "^8.4.5", wrangler: "^4.180.0" },
  },
  files: {
    "vite.config.js":
      'import { cloudflare } from "@cloudflare/vite-plugin";\nexport default { plugins: [cloudflare()] };\n',
  },
};

/** This version has no `--secrets-file`. */
const OLD_WRANGLER = {
  name: "old-wrangler",
  deploy: (env = "") => `npx wrangler deploy --env="${env}"`,
  manifest: { devDependencies: { wrangler: "4.33.0" } },
  files: {},
};

describe.runIf(inject("isInstalled"))("the printed deployments", { timeout: 600_000 }, () => {
  it.each([VITE, OLD_WRANGLER])(
    "reach each environment with $name",
    async ({ name, manifest, files, deploy }) => {
      const config = {
        name: "shop",
        main: "index.js",
        compatibility_date: "2025-08-01",
        env: { staging: {} },
      };
      const folder = createProject(`printed-commands/${name}`, {
        ...files,
        "package.json": JSON.stringify({ type: "module", ...manifest }),
        "wrangler.json": JSON.stringify(config),
        "index.js": 'export default { fetch: () => new Response("hello") };\n',
      });
      await runShell(folder, "npm install --ignore-scripts --no-audit --no-fund --prefer-offline");
      const { code, stdout, stderr } = await onecount(folder, "init", "--no-verify", "--dashboard");
      expect(code, stderr).toBe(0);
      const expected = [undefined, "staging"].map((env) => describeSetup("shop", "--dashboard", env));
      await expectPrintedDeployments(await startAccount(folder), stdout, expected, { deploy });
      await expectSafeUpload(folder, stdout, "shop-staging");
    },
  );
});
