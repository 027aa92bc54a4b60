/** Prints the unit and virtual files that `npm test` leaves out or shortens, so that CI need not repeat the others. */
import { globSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { CI_FILES, RELEASE_FILES } from "./length.ts";

const sources = globSync("test/**/*.ts", { exclude: ["**/node_modules"] }).map((path) => ({
  path,
  text: readFileSync(path, "utf8"),
}));

// The loop also visits the files that it adds, so it follows indirect imports.
const shortened = new Set(["test/length.ts"]);
for (const imported of shortened) {
  for (const { path, text } of sources) {
    if (text.includes(`/${basename(imported)}"`)) {
      shortened.add(path);
    }
  }
}

const omitted = new Set(globSync(CI_FILES));
for (const path of globSync("test/{unit,virtual}/**/*.test.ts", { exclude: RELEASE_FILES })) {
  if (shortened.has(path) || omitted.has(path)) {
    console.log(path);
  }
}
