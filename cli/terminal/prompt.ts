/** Asks the user a question on the terminal. */
import { createInterface } from "node:readline/promises";

export function canAsk(): boolean {
  const { CI = "" } = process.env;
  return (CI === "" || CI === "false") && process.stdin.isTTY === true && process.stdout.isTTY === true;
}

/** Returns `undefined` if the user presses Ctrl-C or Ctrl-D. */
export async function ask(question: string): Promise<string | undefined> {
  const terminal = createInterface({ input: process.stdin, output: process.stdout });
  const answer = await terminal.question(question).catch(() => undefined);
  terminal.close();
  return answer;
}
