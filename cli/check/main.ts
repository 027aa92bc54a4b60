/** `npm run check-rules`: validates the rules in a file, and prints their guarantees and costs. */
import { runCli } from "../terminal/run.ts";
import { check } from "./command.ts";

await runCli(() => check(process.argv.slice(2), "npm run check-rules --"));
