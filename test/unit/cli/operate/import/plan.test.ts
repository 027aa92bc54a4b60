/** The files that `onecount import` reads, as people, spreadsheets and other tools write them. */
import { describe, expect, it } from "vitest";
import type { ColumnChoices } from "../../../../../cli/operate/import/columns.ts";
import { type Defaults, planImport } from "../../../../../cli/operate/import/plan.ts";

const NOW = Date.UTC(2027, 0, 1);
const FLAGS = { rule: "login", end: "forever" };
const [A, B, C] = ["203.0.113.5", "203.0.113.6", "2001:db8::7"];

const plan = (file: string | Buffer, defaults: Defaults = FLAGS) =>
  planImport(Buffer.from(file), defaults, NOW);
const planWith = (file: string, choices: Record<string, string>) =>
  planImport(Buffer.from(file), FLAGS, NOW, new Map(Object.entries(choices)) as ColumnChoices);
const ban = (key: string, until = "forever", rule = "login") => ({ rule, key, until });

/** Changes that leave any text file's meaning alone. */
const ENCODINGS: Readonly<Record<string, (text: string) => string | Buffer>> = {
  "UTF-8": (text) => text,
  "a byte-order mark": (text) => `\ufeff${text}`,
  CRLF: (text) => text.replaceAll("\n", "\r\n"),
  CR: (text) => text.replaceAll("\n", "\r"),
  "UTF-16LE": (text) => Buffer.from(`\ufeff${text}`, "utf16le"),
  "UTF-16BE": (text) => Buffer.from(`\ufeff${text}`, "utf16le").swap16(),
  "Windows-1252": (text) => Buffer.from(text, "latin1"),
  "empty lines": (text) => `\n${text.replaceAll("\n", "\n \n")}\n`,
  "a title": (text) => `Blocked clients, January 2027\n\n${text}`,
};

function expectInEveryEncoding(text: string, blocks: readonly object[], defaults?: Defaults): void {
  for (const [name, encode] of Object.entries(ENCODINGS)) {
    expect(plan(encode(text), defaults), name).toMatchObject({
      entries: { blocks, overrides: [] },
      problems: [],
    });
  }
}

describe("a list of IP addresses", () => {
  it.each([
    ["plain", `${A}\n${B}\n${C}`],
    ["with blanks and quotes", `  ${A}\t\n"${B}"\n ${C} \n`],
    [
      "with comments",
      `# Blocked by Zoë, "ops"\n${A} # scraper, again\n// old\n${B}#bot\n${C} (seen twice)\n`,
    ],
    [
      "in the style of Spamhaus",
      `; DROP List\n; Expires: Sat, 2 Jan\n${A}/32 ; SBL1\n${B} ; SBL2\n${C} ; SBL3\n`,
    ],
    ["with ports", `[${C}]:443\n${A}:443\n${B}:8080\n`, [C, A, B]],
    ["with a header", `IP address\n${A}\n${B}\n${C}\n`],
    ["with trailing commas", `${A},\n${B},\n${C}\n`],
  ])("%s", (_name, text, keys = [A, B, C]) => {
    expectInEveryEncoding(
      text,
      keys.map((key) => ban(key)),
    );
  });

  it.each([
    ["with scores", `# IP\tnumber of lists\n${A}\t9\n${B}\t8\n${C}\t3\n`, "2"],
    ["with row numbers", `1;${A}\n2;${B}\n3;${C}\n`, "1"],
    ["below an unknown header", `Quelle;Grund\n${A};ä\n${B};b\n${C};c\n`, "2"],
    ["below a header that an option names", `Quelle;Grund\n${A};ä\n${B};b\n${C};c\n`, "grund"],
    ["below a title that has a column's name", `Author,Dana\n${A},a\n${B},b\n${C},c\n`, "2"],
    ["as Cloudflare's CSV", `${A},scraper\n${B},"bot, like ${A}"\n${C}\n`, "2"],
  ])("%s, once the other column is ignored", (_name, text, column) => {
    expect(() => plan(text)).toThrow(/has the unknown column .*--ignore-column \d$/);
    expect(planWith(text, { [column]: "ignored" })).toMatchObject({
      entries: { blocks: [ban(A), ban(B), ban(C)] },
      problems: [],
    });
  });

  const items = [A, B].map((ip, id) => ({
    id: `2c0f${id}`,
    ip,
    comment: "bot",
    created_on: "2020-01-01T08:00:00Z",
  }));

  it.each([[[A, B]], [items], [{ result: items, success: true, errors: [], result_info: { cursors: {} } }]])(
    "in JSON: %j",
    (json) => {
      expect(plan(JSON.stringify(json))).toMatchObject({
        entries: { blocks: [ban(A), ban(B)] },
        problems: [],
      });
    },
  );

  it("warns if the file is one page of a longer Cloudflare list", () => {
    const { notes } = plan(JSON.stringify({ result: items, result_info: { cursors: { after: "x" } } }));
    expect(notes).toEqual([
      'Ignored the columns "id", "comment", "created_on".',
      "The file is one page of a longer list. Import the other pages too.",
    ]);
  });

  it("leaves ranges for the Worker to refuse, and never bans just their first address", () => {
    const ranges = ["198.51.100.0/24", "203.0.113.*", `${A} - ${B}`, `${A} to ${B}`, `${A} ${B}`, `${A} /24`];
    expect(plan(ranges.join("\n")).entries.blocks).toEqual(ranges.map((range) => ban(range)));
  });
});

it.each([
  ["a list of keys", "ann\nbob", ["ann", "bob"]],
  ["a list of IP addresses", `${A}\n${B}`, [A, B]],
  ["a CSV file", "customer;rule\nann;login\nbob;login", ["ann", "bob"]],
])("skips a Markdown code fence around %s", (_name, text, keys) => {
  for (const opening of ["```", "```csv"]) {
    expect(plan([opening, text, "```"].join("\r\n"))).toMatchObject({
      entries: { blocks: keys.map((key) => ban(key)) },
      problems: [],
    });
  }
});

describe("a CSV file", () => {
  const rows = [
    ["IP Address", "Rule", "Reason", "Expires at"],
    [A, "login", "scraper", "2027-01-15"],
    [B, "api", 'Zoë said: "a, b; c"\nand more', "forever"],
    ["", "", "", ""],
    [C, "login", "", "7d"],
  ];
  const blocks = [
    ban(A, "2027-01-15T00:00:00.000Z"),
    ban(B, "forever", "api"),
    ban(C, "2027-01-08T00:00:00.000Z"),
  ];
  const quoteCell = (cell: string): string => `"${cell.replaceAll('"', '""')}"`;

  it.each([",", ";", "\t", "|", ", "])("with the separator %j", (separator) => {
    const format = (formatCell: (cell: string) => string, indent = ""): string =>
      rows.map((row) => indent + row.map(formatCell).join(separator)).join("\n");
    const quoteIfNeeded = (cell: string): string => (cell.includes('"') ? quoteCell(cell) : cell);
    expectInEveryEncoding(format(quoteCell), blocks, {});
    expectInEveryEncoding(format(quoteIfNeeded), blocks, {});
    expectInEveryEncoding(format(quoteIfNeeded, separator), blocks, {});
    expect(plan(`sep=${separator[0]}\n${format(quoteIfNeeded)}`, {}).entries.blocks).toMatchObject(blocks);
  });

  it.each([
    ...["2027-01-15", "2027/1/15", "20270115", "15.01.2027", "15/01/2027", "1/15/2027", "15-Jan-27"],
    ...[
      "January 15, 2027",
      "15 Jan 2027",
      "1/15/2027 12:00 AM",
      "1/14/2027 7:00:00 PM -05:00",
      "2027-01-15 00:00:00 UTC",
    ],
    ...["2027-01-15T01:00:00+01:00", "2027-01-15 00:00:00+00", "Fri, 15 Jan 2027 00:00:00 GMT"],
    ...["1799971200", "1799971200000", "14d", "2 Weeks"],
    ...["335h58m120s", "335h59m59.999999999s", "1 week 7 days", "13d 24h"],
  ])("with the end %s", (end) => {
    expect(plan(`ip;until\n${A};${end}`).entries.blocks).toEqual([ban(A, "2027-01-15T00:00:00.000Z")]);
  });

  it.each(["50000", '"50,000"', "50 000", "50'000", "50000.0"])(
    "with the limit %s sets an override",
    (limit) => {
      expect(plan(`Customer,Limit,Author\nacme corp,${limit},sales`).entries).toEqual({
        blocks: [],
        overrides: [{ ...ban("acme corp"), limit: 50_000, who: "sales" }],
      });
    },
  );
});

it("reads a list of keys that are not IP addresses", () => {
  const keys = ["sk_live_1", "user", "ann@example.com", "header:authorization=Bearer k1", A];
  expect(plan(`# revoked\n${keys.join(" # leaked\n")}`).entries.blocks).toEqual(keys.map((key) => ban(key)));
});

describe.each([",", ";", "\t", "|"])("a list of customers with the separator %j", (separator) => {
  const toFile = (text: string): string => text.replaceAll("/", separator);

  it.each(["tenant_id/monthly_limit\nacme/5000", "acme/5000\nglobex/700", "acme/5000\nglobex"])(
    "is refused with unknown columns: %j",
    (text) => {
      expect(() => plan(toFile(text))).toThrow(/has several columns.*If each whole line is a key/);
    },
  );

  it.each(["ann/\nbob/", "key/\nann/\nbob/"])("may have empty cells: %j", (text) => {
    expect(plan(toFile(text)).entries.blocks).toEqual([ban("ann"), ban("bob")]);
  });
});

it.each([
  ["ann\tspam\nbob\tspam, scraping", "spam, scraping"],
  ["ann\tspam,bots\nbob\tspam,scraping", "spam,scraping"],
  ["ann;spam, bots\nbob;spam, scraping", "spam, scraping"],
  ["ann,spam; bots\nbob,spam; scraping", "spam; scraping"],
  ["ann|spam\nbob|spam, scraping", "spam, scraping"],
])("finds the separator of %j, although a reason has another one", (file, reason) => {
  const { blocks } = planWith(file, { 1: "key", 2: "reason" }).entries;
  expect(blocks).toMatchObject([ban("ann"), { ...ban("bob"), reason }]);
});

it("refuses a file that two separators fit equally", () => {
  expect(() => planWith("acme|ann,spam", { 1: "key", 2: "reason" })).toThrow(/separated by "," or by "\|"/);
});

it.each([
  ["auth0|abc\ngoogle-oauth2|123\nsamlp|acme|ann", ["auth0|abc", "google-oauth2|123", "samlp|acme|ann"]],
  ["key\nacme|ann\na;b", ["acme|ann", "a;b"]],
  ["ann # leaked; twice\nbob", ["ann", "bob"]],
  ['key\n"#1001"\n# revoked\nMüller', ["#1001", "Müller"]],
  [`ip\n#${B}\n${A}`, [A]],
])("takes the keys of %j as they are", (file, keys) => {
  expect(plan(file)).toMatchObject({ entries: { blocks: keys.map((key) => ban(key)) }, problems: [] });
});

it("reads an ambiguous date in the only order that the file allows", () => {
  const { blocks } = plan(`ip,until\n${A},03/01/2027\n${B},03/23/2027`).entries;
  expect(blocks).toEqual([ban(A, "2027-03-01T00:00:00.000Z"), ban(B, "2027-03-23T00:00:00.000Z")]);
});

it("takes the rule and the end from the options where the file has none", () => {
  const defaults = { rule: "api", end: 3_600 };
  const blocks = [ban(A), ban(B, "2027-01-01T01:00:00.000Z", "api")];
  expect(plan(`ip,rule,until\n${A},login,forever\n${B},,`, defaults).entries.blocks).toEqual(blocks);
  expect(plan(JSON.stringify({ blocks: [ban(A), { key: B }] }), defaults).entries.blocks).toEqual(blocks);
});

it("reads the column reason, and takes the option where a row has none", () => {
  const defaults = { ...FLAGS, reason: "list" };
  const blocks = [
    { ...ban(A), reason: "=bot, again" },
    { ...ban(B), reason: "list" },
  ];
  const files = [
    `ip,Reason\n${A},"=bot, again"\n${B},`,
    JSON.stringify([{ ip: A, reason: "=bot, again" }, { ip: B }]),
    JSON.stringify({
      blocks: [
        { key: A, reason: "=bot, again" },
        { key: B, reason: null },
      ],
    }),
  ];
  for (const file of files) {
    expect(plan(file, defaults)).toMatchObject({ entries: { blocks }, notes: [] });
  }
});

it("imports a row whose reason is too long or wrongly encoded, and says so", () => {
  const long = plan(`ip,reason\n${A},${"😀".repeat(150)}\n${B},${"x".repeat(201)}\n${C},${"x".repeat(200)}`);
  expect(long.entries.blocks).toMatchObject(
    [`${"😀".repeat(99)}…`, `${"x".repeat(199)}…`, "x".repeat(200)].map((reason) => ({ reason })),
  );
  expect(long.notes).toEqual(["In line 2 and 1 more, the reason is shortened to 200 characters."]);

  const latin = plan(Buffer.from(`ip,reason\n${A},Zoë`, "latin1"));
  expect(latin.entries.blocks).toMatchObject([ban(A)]);
  expect(latin.notes).toEqual([expect.stringMatching(/^In line 2, the reason has lost characters/)]);
});

it("reports the lines, columns and options that it ignores", () => {
  expect(plan(`Bans\nip,rule,until,Country\n${A},login,forever,NL`).notes).toEqual([
    'Skipped line 1 as a title: "Bans"',
    'Ignored the column "Country".',
    "--rule had no effect, because every entry has its own rule.",
    "--for had no effect, because every entry has its own end.",
  ]);
});

it.each<[string | Buffer, number, RegExp]>([
  [`bad.example.com\n${A}\n${B}`, 1, /expected an IP address, got "bad.example.com"/],
  [`ip,reason\r\n${A},"two\r\nlines"\r\n\r\n203113113100,x`, 5, /expected an IP address/],
  [`${A}\n${B} OK`, 2, /has text after the IP address/],
  [`ip,reason\n${A},bot\n${B},bot,lifted`, 3, /more cells than the header/],
  [`ip,note\n${A},block\n${B},Allow`, 3, /marked "Allow"/],
  [`ip,note\n${A},x\n${B},"a\n${C},b"`, 3, /encloses the following lines/],
  ["Revoked keys\nk1\nk2", 1, /may be a title/],
  ["customer,limit\nann,5\nbob,7\nTotal,12", 4, /summary row.*key=Total/],
  ["key\nann\nGrand total:\nbob", 3, /summary row/],
  ["key\nann\nbob\nTOTAL (2)", 4, /summary row/],
  ["customer,reason\n#1001,spam\nmallory,spam", 2, /starts with #.*quotation marks/],
  ["key\nann\nMu\u0308ller", 3, /decomposed letter/],
  ["key\nk1\nk2,k3", 3, /more cells than the header/],
  [`ip,until\n${A},7d\n,7d`, 3, /has no key/],
  [Buffer.from("key\nann\nZoë", "latin1"), 3, /save it as UTF-8/],
])("reports the bad line of %j, and imports the others", (file, number, message) => {
  const { entries, problems } = plan(file);
  expect(problems).toEqual([{ number, message: expect.stringMatching(message) }]);
  expect(entries.blocks.length + entries.overrides.length).toBeGreaterThan(0);
});

it.each([
  [`ip,until\n${A},7d\n${B},03/01/2027`, 3, /either way round/],
  [`ip,until\n${A},13/01/2027\n${B},01/13/2027\n${C},03/01/2027`, 4, /either way round/],
  [`ip,until\n${A},7d\n${B},2027-02-30`, 3, /expected a date/],
  [`ip,until\n${A},7d\n${B},46402`, 3, /expected a date/],
  [`ip,until\n${A},7d\n${B},2016`, 3, /expected a date/],
  [`ip,until\n${A},7d\n${B},3h58`, 3, /expected a date/],
  [`ip,until\n${A},7d\n${B},-3h58m`, 3, /expected a date/],
  ["key,limit\nann,5\nbob,n/a", 3, /expected a whole number/],
  ["key;limit\nann;5\nbob;1,500", 3, /expected a whole number/],
  ["key,limit\nann,5\nbob,", 3, /expected a whole number/],
])("reports the bad value of %j, and imports nothing", (file, number, message) => {
  expect(plan(file)).toMatchObject({
    entries: { blocks: [], overrides: [] },
    problems: [{ number, message: expect.stringMatching(message) }],
    notes: [expect.stringMatching(/^Nothing was changed/)],
  });
});

it("imports keys that only resemble a summary row", () => {
  const keys = ["key=Total", "totally", "total:7", "Total Energy", "sum-42"];
  expect(plan(["key", ...keys].join("\n")).entries.blocks).toEqual(keys.map((key) => ban(key)));
});

it.each<[string, RegExp, Defaults?]>([
  [A, /has no "rule" or "until" column. Pass --rule NAME and --for DURATION/, {}],
  [A, /has no "until" column. Pass --for DURATION$/, { rule: "login" }],
  ["# nothing yet\n", /has no entries/],
  ["PK\u0003\u0004\u0014\0\u0006\0", /save a spreadsheet as CSV/],
  [`${A},a\n${B},"b\n${C},c`, /not closed, in the row that starts on line 2/],
  ["acme,500\nglobex,700", /Add a header row/],
  [
    "customer,requests per day\nacme,500",
    /unknown column "requests per day" \(with "500"\).*--column 2=FIELD/,
  ],
  [`user,ip\nann,${A}`, /"user" and "ip", and either could be the key/],
  ['{"result":[{"asn":64496}]}', /no field "ip" or "key"/],
])("refuses the whole file %j", (file, message, defaults) => {
  expect(() => plan(file, defaults)).toThrow(message);
});

describe("a column that the import does not know", () => {
  it.each([
    ["api_key,monthly_limit\nacme,5000\nglobex,unlimited", '"monthly_limit" (with "5000")'],
    ["api_key,monthly_limit\nacme,\nglobex,", '"monthly_limit", so'],
    ["api_key,plan,rate\nacme,pro,100/min", '"plan" (with "pro"), "rate" (with "100/min")'],
    ['[{ "apiKey": "acme", "limits": { "month": 5000 } }]', '"limits"'],
    [`ip,requests_per_minute\n${A},5000`, '"requests_per_minute"'],
    ["ip,netmask\n198.51.100.0,255.255.255.0", '"netmask"'],
    ["198.51.100.0,24,bl", '2 (with "24"), 3 (with "bl")'],
    ["198.51.100.0 ; 24", '2 (with "24")'],
    [`${A};lifted`, '2 (with "lifted")'],
    [`${A},lifted # by Dana`, '2 (with "lifted # by Dana")'],
    [`${A}\n${B}, ${C}`, `2 (with "${C}")`],
    [`id,ip_address,is_active\n1,${A},false`, '"is_active"'],
    [`{ "scope": "Ip", "type": "captcha", "value": "${A}" }`, '"scope" (with "Ip"), "type"'],
    [`key,ip\nann,${A}`, '"ip"'],
  ])("stops the import of %j", (file, columns) => {
    expect(() => plan(file)).toThrow(/has the unknown columns? .*--column \w+=FIELD.*--ignore-column \w+$/);
    expect(() => plan(file)).toThrow(columns);
  });

  it.each([
    [
      "Token,Limit (per month),plan\nacme,5000,pro\nglobex,unlimited,pro",
      { token: "key", "limit per month": "limit", plan: "ignored" },
    ],
    ["acme,5000\nglobex,unlimited", { 1: "key", 2: "limit" }],
    ["acme;5000\nglobex;Unlimited", { 1: "key", 2: "limit" }],
    ["key,limit,raised\nacme,1,5000\nglobex,1,unlimited", { limit: "ignored", raised: "limit" }],
    ['[{ "id": "acme", "max": 5000 }, { "id": "globex", "max": "unlimited" }]', { id: "key", max: "limit" }],
  ])("is read as the options say: %j", (file, choices) => {
    expect(planWith(file, choices)).toMatchObject({
      entries: {
        blocks: [],
        overrides: [
          { ...ban("acme"), limit: 5_000 },
          { ...ban("globex"), limit: "unlimited" },
        ],
      },
      problems: [],
    });
  });

  it.each([
    [`ip,status\n${A},x`, { state: "ignored" }, /has no column "state". Its columns are "ip", "status"/],
    [`${A},x`, { 3: "reason" }, /has no column "3". Its columns are 1, 2/],
    [`ip,status\n${A},x`, { status: "reason", 2: "ignored" }, /two meanings/],
    [`ip,status\n${A},x`, { 1: "ignored", 2: "ignored" }, /no column named "ip" or "key"/],
    [`deny ${A};`, { 2: "ignored" }, /has no columns/],
    ['{"blocks":[]}', { note: "ignored" }, /has no columns/],
  ])("cannot be chosen in %j as %j", (file, choices, message) => {
    expect(() => planWith(file, choices)).toThrow(message);
  });
});
