/**
 * Keeps the `prepare` script out of the packed package.json. An installation from git needs that script to
 * build the package, but package managers warn about a tarball that has it.
 *
 * `strip` runs at the end of `prepack`, and `restore` in `postpack`. If packing is interrupted between them,
 * the next `npm pack` restores the script.
 */
import { readFileSync, writeFileSync } from "node:fs";

const FILE = new URL("../package.json", import.meta.url);
const PREPARE_LINE = /^ *"prepare": .*\r?\n/m;
const POSTPACK_LINE = /^( *)"postpack": .*?(\r?\n)/m;

const stripped = readFileSync(FILE, "utf8").replace(PREPARE_LINE, "");
const restored = stripped.replace(POSTPACK_LINE, '$&$1"prepare": "node scripts/prepare.js",$2');
writeFileSync(FILE, process.argv[2] === "strip" ? stripped : restored);
