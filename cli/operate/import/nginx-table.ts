/** Reads the `deny` directives of an nginx configuration. */
import { quote } from "../../../shared/quote.ts";
import { isAddress, type Row, type Table } from "./rows.ts";

/** Returns `undefined` if no line starts with such a directive. */
export function readNginxTable(text: string): Table | undefined {
  if (!/^[ \t]*deny[ \t]+[^\s;]+[ \t]*;/m.test(text)) {
    return undefined;
  }
  const rows = text.split(/\r\n?|\n/).flatMap((line, index) =>
    line
      .replace(/#.*/, "")
      .split(";")
      .map((directive) => directive.trim())
      // A list often ends with this directive, which only states the default.
      .filter((directive) => directive !== "" && !/^allow\s+all$/.test(directive))
      .map((directive) => ({ number: index + 1, ...readDirective(directive) })),
  );
  return { unit: "line", rows, hasDecimalComma: false, notes: [] };
}

function readDirective(directive: string): Omit<Row, "number"> {
  const [, name, key = ""] = /^(allow|deny)\s+"?([^\s"]+)"?$/.exec(directive) ?? [];
  if (name === "deny" && isAddress(key)) {
    return { fields: { key } };
  }
  const problem =
    name === "allow"
      ? "is an allow directive. Put its address on the rule's allow list"
      : `expected deny with an IP address or a network, got ${quote(directive)}`;
  return { fields: {}, problem };
}
