/** Asks the user a question on the terminal. */
import { once } from "node:events";
import { createInterface } from "node:readline/promises";

export function canAsk(): boolean {
  const { CI = "" } = process.env;
  return (CI === "" || CI === "false") && process.stdin.isTTY === true && process.stdout.isTTY === true;
}

/** Returns `undefined` if the user presses Ctrl-C or Ctrl-D. */
export async function ask(question: string): Promise<string | undefined> {
  const terminal = createInterface({ input: process.stdin, output: process.stdout });
  // On those keys, newer versions of Node reject the question's promise, and older ones leave it pending.
  const closed = once(terminal, "close").then(() => undefined);
  const answer = await Promise.race([terminal.question(question).catch(() => undefined), closed]);
  terminal.close();
  return answer;
}
