/** Reads the deployments of a configuration, and the settings that each inherits, as Wrangler does. */
import { describe, expect, it } from "vitest";
import { readScopes } from "../../../../cli/config/worker-config.ts";

describe("scopes", () => {
  const binding = { name: "KEY_OWNER", class_name: "KeyOwner" };
  const config = {
    compatibility_date: "2025-01-01",
    assets: { directory: "public", run_worker_first: ["/api/*"] },
    exports: { KeyOwner: { type: "durable-object", storage: "sqlite" } },
    vars: { RULES: {} },
    durable_objects: { bindings: [binding] },
    routes: [{ pattern: "example.com", custom_domain: true }],
    previews: { vars: { A: "1" } },
    env: { staging: { compatibility_flags: ["enable_ctx_exports"], previews: {} } },
  };

  it("are the top level, the environments, and the previews of each", () => {
    const scopes = readScopes(config);
    expect(scopes.map(({ env, isPreview, at }) => [env, isPreview, at])).toEqual([
      [undefined, false, []],
      [undefined, true, ["previews"]],
      ["staging", false, ["env", "staging"]],
      ["staging", true, ["env", "staging", "previews"]],
    ]);
  });

  it("inherit classes, assets and routes, but neither variables nor bindings", () => {
    const [top, previews, staging] = readScopes(config);
    expect(top).toMatchObject({
      vars: { RULES: {} },
      objects: [{ name: "KEY_OWNER", scriptName: undefined }],
    });
    for (const other of [previews, staging]) {
      expect(other).toMatchObject({
        objects: [],
        assets: { workerFirst: ["/api/*"] },
        exportsAt: ["exports"],
      });
      expect(other?.vars.RULES).toBeUndefined();
      expect(other?.declared.classes.get("KeyOwner")).toBe("sqlite");
    }
    expect([top, previews, staging].map((scope) => scope?.customDomains.length)).toEqual([1, 0, 1]);
    expect([top, previews, staging].map((scope) => scope?.hasExports)).toEqual([false, false, true]);
  });
});

it.each([
  [{ compatibility_date: "2025-11-16" }, false],
  [{ compatibility_date: "2025-11-17" }, true],
  [{ compatibility_date: "2026-01-01", compatibility_flags: ["disable_ctx_exports"] }, false],
  [{}, true],
])("with %j, ctx.exports is available: %s", (config, expected) => {
  expect(readScopes(config)[0]?.hasExports).toBe(expected);
});
