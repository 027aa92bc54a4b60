/** Runs a k6 script with the built-in runner, and prints its outcome as JSON. The runner needs a process of its own. */
import { runBuiltin } from "../../../../loadtest/k6/runner/run.ts";

const [script, settings = "{}"] = process.argv.slice(2);
const file = new URL(`../../../../loadtest/k6/${script}.ts`, import.meta.url);
const outcome = await runBuiltin(file, JSON.parse(settings), new AbortController().signal);
console.log(JSON.stringify({ ...outcome, counters: [...outcome.counters] }));
