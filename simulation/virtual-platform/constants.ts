import { readFileSync } from "node:fs";
import type { Plugin } from "esbuild";

/** Replaces the values of a bundle's top-level constants, by name. */
export const replaceConstants = (constants: Readonly<Record<string, number>>): Plugin => ({
  name: "constants",
  setup({ onLoad, onEnd }) {
    const missing = new Set(Object.keys(constants));
    const declaration = new RegExp(`^((?:export )?const (${[...missing].join("|")})\\b[^=]*=)[^;]+`, "gm");
    onLoad({ filter: /\.ts$/, namespace: "file" }, ({ path }) => ({
      contents: readFileSync(path, "utf8").replace(declaration, (_, start: string, name: string) => {
        missing.delete(name);
        return `${start} ${constants[name]}`;
      }),
      loader: "ts",
    }));
    onEnd(() => ({ errors: [...missing].map((name) => ({ text: `the package has no constant ${name}` })) }));
  },
});
