/** The repository must work on Windows, and in a folder whose path has a space. */
import { existsSync, globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../scripts/entries.ts";

const read = (file: string): string => readFileSync(join(ROOT, file), "utf8");

it("the npm scripts use only programs and syntax that cmd.exe has too", () => {
  const scripts: string[] = Object.values(JSON.parse(read("package.json")).scripts);
  const isPortable = (command: string): boolean => {
    const [program] = command.split(" ");
    const isFound = [`node_modules/.bin/${program}`, `${program}.cmd`].some((file) =>
      existsSync(join(ROOT, file)),
    );
    return (program === "npm" || program === "node" || isFound) && !/['$|;*]/.test(command);
  };
  expect(scripts.flatMap((script) => script.split(" && ")).filter((command) => !isPortable(command))).toEqual(
    [],
  );
});

it("Git checks text files out with LF, whatever core.autocrlf is", () => {
  expect(read(".gitattributes").split("\n")).toContain("* text=auto eol=lf");
});

it("no file takes a path from a URL's pathname, which encodes spaces", () => {
  const files = globSync("{cli,loadtest,scripts,simulation,test}/**/*.ts", {
    cwd: ROOT,
    exclude: ["**/node_modules"],
  });
  expect(files.filter((file) => /import\.meta\.url\)\s*\.pathname/.test(read(file)))).toEqual([]);
});
