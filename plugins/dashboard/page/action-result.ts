/** The line that reports the result of the last action. */
import { byId, setAttribute, setText } from "./dom.ts";

export function showActionResult(text: string, isError = false): void {
  const line = byId("done", HTMLElement);
  setAttribute(line, "data-problem", String(isError));
  setText(line, text);
}
