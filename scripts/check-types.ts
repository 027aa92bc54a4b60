/** `npm run types`: checks every TypeScript project, two at a time. */
import { spawn } from "node:child_process";
import { once } from "node:events";

/** The largest projects come first. */
const PROJECTS = ["loadtest", ".", "test/virtual", "test/browser", "shared", "plugins/dashboard/page"];

/** The compiler is a short-lived Go process, so it can collect garbage less often. */
const env = { ...process.env, GOGC: "400" };

async function checkProjects(queue: Iterable<string>): Promise<void> {
  for (const project of queue) {
    // On Windows, only a shell can start `tsc`.
    const compiler = spawn(`tsc --singleThreaded -p ${project}`, { env, shell: true, stdio: "inherit" });
    const [code] = await once(compiler, "exit");
    if (code !== 0) {
      process.exitCode = 1;
    }
  }
}

const queue = PROJECTS.values();
await Promise.all([checkProjects(queue), checkProjects(queue)]);
