/** The key that a command reads from standard input. test/cluster/operator-commands.test.ts covers its encodings. */
import { expect, it } from "vitest";
import { parseKeyInput } from "../../../../cli/operate/arguments.ts";

it("ignores blank lines around the key", () => {
  expect(parseKeyInput("\r\nann lee\r\n \r\n")).toBe("ann lee");
});

it.each([
  ["ann\nbob\n", "expected one key, got several lines"],
  ["ann\rbob", "expected one key, got several lines"],
  ["", "standard input is empty"],
  [" \r\n", "standard input is empty"],
])("refuses %j", (input, cause) => {
  expect(() => parseKeyInput(input)).toThrow(cause);
});
