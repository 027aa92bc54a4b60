/** Reads the Durable Object classes that a configuration declares, as Wrangler does. */
import { describe, expect, it } from "vitest";
import { readClassDeclarations } from "../../../../cli/config/classes.ts";

const readClasses = (...args: Parameters<typeof readClassDeclarations>) =>
  Object.fromEntries(readClassDeclarations(...args).classes);

describe("declared classes", () => {
  it("are the Durable Object entries of exports, except renamed ones", () => {
    const exported = {
      A: { type: "durable-object", storage: "sqlite" },
      B: { type: "durable-object", storage: "legacy-kv" },
      C: { type: "durable-object", state: "renamed", renamed_to: "A" },
      D: { type: "durable-object", state: "expecting-transfer", storage: "sqlite", transfer_from: "other" },
      E: { type: "worker" },
    };
    expect(readClasses(exported, undefined)).toEqual({ A: "sqlite", B: "legacy-kv", D: "sqlite" });
    expect(readClassDeclarations({ E: exported.E }, [{ tag: "v1" }]).by).toEqual(["migrations"]);
    expect(readClassDeclarations(exported, [{ tag: "v1" }]).by).toEqual(["exports", "migrations"]);
  });

  it("are those that remain after the last migration", () => {
    const steps = [
      { tag: "v1", new_sqlite_classes: ["A", "B"], new_classes: ["C"] },
      { tag: "v2", renamed_classes: [{ from: "A", to: "D" }], deleted_classes: ["B"] },
      { tag: "v3", transferred_classes: [{ from: "X", from_script: "other", to: "E" }] },
    ];
    expect(readClasses(undefined, steps)).toEqual({ C: "legacy-kv", D: "sqlite", E: "unknown" });
    expect(readClassDeclarations(undefined, steps).mistakes).toEqual([]);
    expect(readClassDeclarations(undefined, [...steps, ...steps.slice(1)]).mistakes).toEqual([
      "delete B, which no migration creates",
      "rename A, which no migration creates",
    ]);
  });
});
