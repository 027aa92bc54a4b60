/** `npm run check-rules`: are the rules of a file good, what do they guarantee, and what do they cost? */
import { runCli } from "../cli/cli.ts";
import { check } from "./command.ts";

await runCli(() => check(process.argv.slice(2), "npm run check-rules --"));
