import type { KeyPart } from "../../../shared/request/key-parts.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { writeLog } from "../log.ts";

export type AmbiguousKeyWarning = (ruleIndex: number, part: KeyPart) => void;

/** Logs once for each rule, because any client can cause the warning. The values stay out, because they may be secrets. */
export function createAmbiguousKeyWarning(rules: readonly Rule[]): AmbiguousKeyWarning {
  const logged = new Set<string>();
  return (ruleIndex, part) => {
    const { name } = rules[ruleIndex] as Rule;
    if (logged.has(name)) {
      return;
    }
    logged.add(name);
    writeLog("warn", () => ({
      event: "ambiguous-key",
      rule: name,
      problem: `a request has several values for ${part.text}, so it is counted by its IP address. If your clients send such requests, add a key function that returns the value that your application uses. That gives every client a new counter, without its ban and its credits`,
    }));
  };
}
