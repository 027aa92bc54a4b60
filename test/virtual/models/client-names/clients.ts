/** Draws a rule's key and a client of it, with the names by which the client's own request identifies it. */
import * as fc from "fast-check";
import type { RequestOptions } from "../../support/isolate.ts";

/** The values of each key part, as clients send them. */
const SENT = {
  ip: ["203.0.113.9", "2001:DB8:0::7", "::ffff:203.0.113.9"],
  path: ["/a", "/Orders//7/", "/%C3%9Cbung", "/Übung", "/a%20b", "/100%", "/a;v=1", "/a&b"],
  host: ["shop.example", "Shop.Example.", "shop.example:8443", "bücher.example"],
  method: ["GET", "POST"],
  country: ["DE", "T1"],
  asn: ["64501"],
  all: ["1"],
  "header:x-key": ["k1", "MiXed", "a%26b", "a&b=c", "zoë", "k1, k1", "", "0f".repeat(16), "long".repeat(40)],
  "header:authorization": ["Bearer abc", "bearer  abc", "Basic YW5uOnB3ZA", "abc"],
  "cookie:sid": ["abc", "s%3Aabc.d%2Fe", '"quoted"', "zo%C3%AB", "50%", "a%2526b", ""],
  "query:q": ["abc", "ann%40example.com", "a+b", "a%2Bb", "zoë", "%ff", "a%26b", ""],
} as const;
type Part = keyof typeof SENT;
const PARTS = Object.keys(SENT) as Part[];

const USERS = ["ann", "Ann@Example.com", "zoë", "a%40b", "a&b", "7", "a\\b", ""];

export interface Client {
  readonly parts: readonly Part[];
  /** What supplies the key: the rule's `key`, a middleware's function, or a call with `[request, user]`. */
  readonly source: "rule" | "function" | "list";
  readonly sent: Readonly<Record<Part, string>>;
  readonly user: string;
}

const values = fc.record(
  Object.fromEntries(PARTS.map((part) => [part, fc.constantFrom<string>(...SENT[part])])),
);

const drawClient = (source: Client["source"], parts: fc.Arbitrary<readonly Part[]>): fc.Arbitrary<Client> =>
  fc.record({
    source: fc.constant(source),
    parts,
    sent: values as fc.Arbitrary<Client["sent"]>,
    user: fc.constantFrom(...USERS),
  });

/** A rule cannot combine `all` with other parts. */
const combinations = fc.shuffledSubarray(
  PARTS.filter((part) => part !== "all"),
  { minLength: 2, maxLength: 3 },
);

export const CLIENTS: readonly (readonly [title: string, fc.Arbitrary<Client>])[] = [
  ...PARTS.map((part) => [part, drawClient("rule", fc.constant([part]))] as const),
  ["several parts", drawClient("rule", combinations)],
  ["a key function", drawClient("function", fc.constantFrom<Part[]>(["ip"], ["header:x-key"]))],
  ["a key list", drawClient("list", fc.constant(["ip"]))],
];

export const toRequest = ({ sent }: Client): [string, RequestOptions] => [
  `https://${sent.host}${sent.path}?q=${sent["query:q"]}`,
  {
    ip: sent.ip,
    method: sent.method,
    cf: { country: sent.country, asn: Number(sent.asn) },
    headers: {
      "x-key": sent["header:x-key"],
      authorization: sent["header:authorization"],
      cookie: `sid=${sent["cookie:sid"]}`,
    },
  },
];

export interface Name {
  readonly key: string;
  /** True if an operator's command has to reach the client. Otherwise a warning or an error is enough. */
  readonly isWhole: boolean;
}

export function listSentNames({ parts, source, sent, user }: Client): readonly Name[] {
  const address = { key: sent.ip, isWhole: false };
  if (source === "function") {
    return [address, { key: user, isWhole: user !== "" }];
  }
  if (source === "list") {
    return [address, { key: JSON.stringify([`ip=${sent.ip}`, user]), isWhole: true }];
  }
  const isWhole = parts.every((part) => sent[part] !== "");
  const explicit = parts.map((part) => `${part}=${sent[part]}`).join("&");
  return [
    address,
    ...parts.map((part) => ({
      key: part === "all" ? part : sent[part],
      isWhole: isWhole && parts.length === 1,
    })),
    // With these characters, the text is also the displayed key of another client, which takes precedence.
    { key: explicit, isWhole: isWhole && !/%2[56]|[+",]/.test(explicit) },
  ];
}
