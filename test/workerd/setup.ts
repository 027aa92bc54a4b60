/** Before workerd starts: it is configured with the page's files, so they are built, and what it says of itself is left out. */
import { buildPage, PAGE_DIST } from "../../scripts/page.ts";

/** It tells of each error that crosses a call, also of those that a test waits for: a failing test tells of its own. */
const OWN_WORDS = /^(uncaught exception; |NOSENTRY )/;

export async function setup(): Promise<void> {
  await buildPage(PAGE_DIST);
  for (const stream of [process.stdout, process.stderr]) {
    const write = stream.write.bind(stream) as (...said: unknown[]) => boolean;
    stream.write = (...said: unknown[]) => OWN_WORDS.test(String(said[0])) || write(...said);
  }
}
