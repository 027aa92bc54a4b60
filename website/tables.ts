import type { MarkdownRenderer } from "vitepress";

/** Gives each table cell its column's heading and alignment as attributes, so that CSS can stack the cells on a phone. */
export function labelTableCells(markdown: MarkdownRenderer): void {
  markdown.core.ruler.push("label-table-cells", ({ tokens }) => {
    let headings: string[] = [];
    let column = 0;
    tokens.forEach((token, index) => {
      if (token.type === "table_open") {
        headings = [];
      }
      if (token.type === "tr_open") {
        column = 0;
      }
      if (token.type === "th_open") {
        headings.push((tokens[index + 1]?.children ?? []).map(({ content }) => content).join(""));
      }
      if (token.type !== "td_open") {
        return;
      }
      const isRightAligned = token.attrGet("style") === "text-align:right";
      token.attrs = isRightAligned ? [["data-align", "right"]] : [];
      const heading = headings[column];
      if (heading) {
        token.attrSet("data-label", heading);
      }
      column += 1;
    });
  });
}
