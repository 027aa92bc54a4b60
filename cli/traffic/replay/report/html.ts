/**
 * HTML templates with automatic escaping. Every interpolated value is escaped unless it is already `Html`.
 */

export class Html {
  readonly markup: string;

  constructor(markup: string) {
    this.markup = markup;
  }
}

type TemplateValue = Html | string | number | readonly Html[];

const ENTITIES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
  "'": "&#39;",
};
const escapeHtml = (text: string): string => text.replace(/[&<>"']/g, (char) => ENTITIES[char] ?? "");

/** A template tag: html`<p>${text}</p>`. Attribute values must be quoted. */
export function html(template: TemplateStringsArray, ...parts: readonly TemplateValue[]): Html {
  const [first = "", ...rest] = template;
  return new Html(rest.reduce((markup, text, index) => markup + toMarkup(parts[index] ?? "") + text, first));
}

function toMarkup(part: TemplateValue): string {
  if (part instanceof Html) {
    return part.markup;
  }
  return typeof part === "object" ? part.map(({ markup }) => markup).join("") : escapeHtml(String(part));
}

export const EMPTY_HTML = new Html("");
