/** `test/package/printed-commands.test.ts` runs the steps. */
import { beforeEach, expect, it } from "vitest";
import { enterProject, write } from "../../temp-project.ts";
import { init } from "./run-init.ts";

const SHOP = {
  "wrangler.json": { name: "shop", main: "index.js", compatibility_date: "2026-10-06" },
  "index.js": 'export default { fetch: () => new Response("hello") };\n',
};

const printSteps = async (...flags: string[]): Promise<string> =>
  (await init("--no-verify", ...flags)).stdout.split("To deploy:")[1] ?? "";

beforeEach(() => {
  enterProject();
});

it.each(["--yes", "--service", "--proxy", "--separate-objects"])(
  "init %s prints no command that builds or deploys an existing Worker",
  async (flag) => {
    write({ ...SHOP, "package.json": { scripts: { build: "x", deploy: "wrangler deploy --keep-vars" } } });
    for (const steps of [await printSteps(flag), await printSteps(flag)]) {
      expect(steps).toContain("Deploy your application as usual.");
      expect(steps).not.toMatch(/npm run|wrangler deploy(?! -c limiter)/);
      expect(steps.includes("cannot be a `versions upload`")).toBe(flag === "--yes");
    }
  },
);

it("prints the first deployment of a Worker that it has created, also in a later run", async () => {
  write({ "package.json": { name: "hello" } });
  const steps = await printSteps();
  expect(steps).toMatch(/Deploy "hello":\n +npx wrangler deploy\n/);
  expect(steps).not.toContain("as usual");
  expect(await printSteps("--dashboard")).toMatch(
    /has never been deployed:\n.*secrets ADMIN_TOKEN &&\n.*--secrets-file.*\n.*Otherwise.*as usual:\n.*--upload\n/,
  );
});

it("treats an Astro site without a configuration as an existing Worker", async () => {
  write({ "package.json": { name: "blog", dependencies: { "@astrojs/cloudflare": "^13.0.0" } } });
  expect(await printSteps("--dashboard")).toMatch(/ADMIN_TOKEN --upload\n.*as usual/);
});

it("leaves a second Worker to the project once it is deployed", async () => {
  write(SHOP);
  await printSteps("--service");
  expect(await printSteps("--dashboard")).toMatch(
    /has never been deployed:\n.*\n.*--secrets-file.*\n.*Otherwise.*as usual:\n.*--upload\n/,
  );
});

it("uploads a new Worker's secrets after its code, if Wrangler has no --secrets-file", async () => {
  write({ "package.json": { devDependencies: { wrangler: "4.60.0" } } });
  expect(await printSteps("--dashboard")).toMatch(/npx wrangler deploy &&\n.*secrets ADMIN_TOKEN --upload\n/);
});
