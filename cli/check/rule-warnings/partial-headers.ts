/** Recognizes a value that is compared with a whole header, although clients send it as only a part of the header. */
import { isPattern } from "../../../shared/rules/matching/value-pattern.ts";
import type { Suspicion } from "../context/finding.ts";

interface CompoundHeader {
  readonly example: string;
  /** The values that common clients are known to send with more text. Other values only get a note. */
  readonly partial?: RegExp;
  /** The values that look like a whole header. By default, those are lists and values with parameters. */
  readonly whole?: RegExp;
}

const HEADERS: ReadonlyMap<string, CompoundHeader> = new Map(
  Object.entries({
    accept: {
      example: "application/json, text/plain, */*",
      partial: /^(?:text\/(?:html|css|plain)|application\/(?:json|xml|xhtml\+xml)|image\/.*|\w+)$/i,
    },
    "accept-encoding": { example: "gzip, deflate, br", partial: /^(?!identity)/ },
    "accept-language": { example: "en-US,en;q=0.9", partial: /./ },
    authorization: { example: "Bearer TOKEN", partial: /./, whole: /^(?!(?:bearer|basic|digest|token)$)/i },
    "cache-control": { example: "no-cache, no-store" },
    "content-type": {
      example: "application/json; charset=utf-8",
      partial: /^(?:text|multipart)\/|json|xml|urlencoded/i,
    },
    cookie: { example: "theme=dark; session=abc", partial: /./ },
    forwarded: { example: "for=192.0.2.1;proto=https" },
    prefer: { example: "respond-async, wait=10" },
    referer: { example: "https://example.com/page", partial: /./, whole: /:\/\/.*\// },
    "sec-ch-ua": { example: '"Chromium";v="140", "Not=A?Brand";v="24"', partial: /./ },
    "user-agent": {
      example: "Mozilla/5.0 (compatible; GPTBot/1.1)",
      partial:
        /\wbot\b|spider|crawler|^(?:bot|curl|wget|python[\w-]*|axios|okhttp|go-http-client|scrapy|mozilla|chrome|firefox|safari)$/i,
      whole: /\(|^(?!.*bot\/).*\/\d/i,
    },
    via: { example: "1.1 first, 1.1 second" },
    "x-forwarded-for": { example: "192.0.2.1, 198.51.100.2" },
  }),
);

/** The text lacks advice, which depends on the field. */
export function findPartialHeader(name: string, value: string): Suspicion | undefined {
  const header = HEADERS.get(name.toLowerCase());
  if (header === undefined || value === "" || value.includes("*") || isPattern(value)) {
    return undefined;
  }
  const { example, partial, whole = /[,;]/ } = header;
  if (whole.test(value)) {
    return undefined;
  }
  return {
    level: partial?.test(value) === true ? "warning" : "note",
    text: `${JSON.stringify(value)} must equal the whole header, but clients send values such as ${JSON.stringify(example)}`,
  };
}
