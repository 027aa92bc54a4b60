/** Reading whole log files: decompression, skipped lines, warnings and error messages. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import * as zlib from "node:zlib";
import { describe, expect, test } from "vitest";
import { readLogs } from "../../../../../cli/traffic/logs/read.ts";
import { createTempFolder } from "../../../temp-project.ts";
import { readText } from "./read-text.ts";

const { gzipSync } = zlib;
const LINE = '203.0.113.9 - - [17/Dec/2025:09:03:01 +0000] "GET /a?b=c HTTP/1.1" 200 12';
const lineFrom = (client: string) => LINE.replace("203.0.113.9", client);
const readClients = async (content: string | Buffer) =>
  (await readText(content)).entries.map(({ client }) => client);

const { folder, file } = createTempFolder();

describe("a compressed log", () => {
  test("is detected by its magic bytes, and may have several gzip members", async () => {
    const members = Buffer.concat([gzipSync(`${LINE}\n`), gzipSync(lineFrom("203.0.113.10"))]);
    expect(await readClients(members)).toEqual(["203.0.113.9", "203.0.113.10"]);
  });

  test("may use zstd, with any number of frames", async () => {
    const members = Buffer.concat([
      zlib.zstdCompressSync(`${LINE}\n`),
      zlib.zstdCompressSync(lineFrom("203.0.113.10")),
    ]);
    expect(await readClients(members)).toEqual(["203.0.113.9", "203.0.113.10"]);
    const many = Buffer.concat(
      Array.from({ length: 500 }, (_, index) =>
        zlib.zstdCompressSync(`${lineFrom(`192.0.${index >> 8}.${index & 255}`)}\n`),
      ),
    );
    const clients = await readClients(many);
    expect([clients.length, new Set(clients).size, clients.at(-1)]).toEqual([500, 500, "192.0.1.243"]);
    await expect(readText(many.subarray(0, many.length - 9))).rejects.toThrow(/the \.zst file is truncated/);
    await expect(readText(many.fill(0xff, 20, 60))).rejects.toThrow(/the \.zst file is corrupt/);
  });

  test("in zstd is reported if a checksum is wrong, or the header of a later frame is damaged", async () => {
    const compress = () =>
      zlib.zstdCompressSync(LINE, { params: { [zlib.constants.ZSTD_c_checksumFlag]: 1 } });
    await expect(readText(compress().fill(0, compress().length - 4))).rejects.toThrow(/corrupt.*checksum/);
    await expect(readText(Buffer.concat([compress(), compress().fill(0, 0, 4)]))).rejects.toThrow(/corrupt/);
  });

  test("may start with a skippable frame, as pzstd writes it", async () => {
    const skippable = Buffer.from("502a4d180400000000000000", "hex");
    const log = Buffer.concat([skippable, zlib.zstdCompressSync(LINE)]);
    expect(await readClients(log)).toEqual(["203.0.113.9"]);
  });

  test("in an unsupported format is rejected with a command that unpacks it", async () => {
    for (const [magic, command] of [
      ["BZh9", "bzip2 -dc"],
      ["\xfd7zXZ\0", "xz -dc"],
      ["PK\x03\x04", "unzip -p"],
    ] as const) {
      await expect(readText(Buffer.from(`${magic}${" ".repeat(300)}`, "latin1"))).rejects.toThrow(command);
    }
    const tar = Buffer.alloc(1_024);
    tar.write("access.log");
    tar.write("ustar", 257);
    await expect(readText(tar)).rejects.toThrow(/tar archive.*tar -xOf/);
    await expect(readText(gzipSync(tar))).rejects.toThrow(/gzip -dc \S+ \| tar -xOf - \|/);
    await expect(readText(zlib.zstdCompressSync(tar))).rejects.toThrow(/zstd -dc \S+ \| tar -xOf - \|/);
  });

  test("is reported if it is truncated or corrupt", async () => {
    const zipped = gzipSync(`${LINE}\n`.repeat(5_000));
    await expect(readText(zipped.subarray(0, zipped.length / 2))).rejects.toThrow(
      /the \.gz file is truncated \(after line/,
    );
    const damaged = Buffer.from(zipped);
    damaged.fill(0xff, 20, 60);
    await expect(readText(damaged)).rejects.toThrow(/the \.gz file is corrupt/);
  });
});

test("a log in UTF-16 without a byte-order mark is rejected with that cause", async () => {
  const bytes = Buffer.from(`${LINE}\n${LINE}\n`, "utf16le");
  await expect(readText(bytes)).rejects.toThrow("UTF-16 without a byte-order mark");
  await expect(readText(bytes.swap16())).rejects.toThrow("UTF-16 without a byte-order mark");
});

describe("lines that are not requests", () => {
  test("are counted by reason, with up to three examples that are escaped for a terminal", async () => {
    const { file } = await readText(`${LINE}\n${lineFrom("-")}\n\u001b[2Jé\u0000\n${"x\n".repeat(8)}`);
    expect(file).toMatchObject({ lines: 11, parsed: 1, leftOut: 10 });
    expect(file.reasons.map(({ count, shown }) => [count, shown.length])).toEqual([
      [9, 3],
      [1, 1],
    ]);
    expect(file.reasons[0]?.shown[0]).toEqual({ lineNumber: 3, text: "\\x1b[2J\\xe9\\x00" });
  });

  test("are skipped if they are too long, and the other lines are still read", async () => {
    const long = "y".repeat(3_000_000);
    for (const content of [`${long}\n${LINE}\n`, gzipSync(`${LINE}\n${long}`)]) {
      const { file } = await readText(content);
      expect(file).toMatchObject({ lines: 2, parsed: 1, leftOut: 1 });
      expect(file.reasons[0]?.problem).toMatch(/longer than/);
    }
    expect((await readText(`${"y".repeat(70_000)}\n${LINE}\n`)).file.reasons[0]?.problem).toMatch(
      /longer than 65536/,
    );
  });
});

test("several logs are read in sequence, and one of them may be empty", async () => {
  const paths = [
    file("b", `${lineFrom("192.0.2.2")}\n`),
    file("empty", ""),
    file("a", gzipSync(`${lineFrom("192.0.2.1")}\n`)),
  ];
  const clients: string[] = [];
  let running = 0;
  const lines: number[] = [];
  const { files } = await readLogs(
    paths,
    {},
    async ({ client }) => {
      // The next entry is delivered only after this callback has finished.
      expect(++running).toBe(1);
      await new Promise((resolve) => setImmediate(resolve));
      running--;
      clients.push(client);
    },
    (count) => lines.push(count),
  );
  expect(clients).toEqual(["192.0.2.2", "192.0.2.1"]);
  expect(files.map(({ parsed }) => parsed)).toEqual([1, 0, 1]);
  expect(lines.at(-1)).toBe(2);
});

test("a request that appears in several records counts once", async () => {
  const record = {
    deploymentId: "dpl_x",
    proxy: { timestamp: 1_765_962_181_000, method: "GET", path: "/", clientIp: "192.0.2.1" },
  };
  const ids = ["a", "a", "b", "a"].map((requestId) =>
    JSON.stringify({ ...record, requestId, message: "hello" }),
  );
  const { file } = await readText(ids.join("\n"));
  expect([file.parsed, file.reasons]).toMatchObject([
    2,
    [{ count: 2, problem: "a duplicate of an earlier request" }],
  ]);
});

test("the file name - reads standard input", () => {
  const script = `
    const { readLogs } = await import(${JSON.stringify(new URL("../../../../../cli/traffic/logs/read.ts", import.meta.url).href)});
    const { files } = await readLogs(["-"], {}, ({ client }) => console.log(client));
    console.log(files[0].parsed);`;
  const out = execFileSync(process.execPath, ["--input-type=module", "-e", script], {
    input: gzipSync(`${LINE}\n${lineFrom("192.0.2.1")}`),
  });
  expect(out.toString()).toBe("203.0.113.9\n192.0.2.1\n2\n");
});

describe("a log that cannot be used", () => {
  test("fails with a one-line error", async () => {
    await expect(readText("")).rejects.toThrow(/is empty/);
    await expect(readText("no\nlog\n")).rejects.toThrow(/no usable lines \(2 skipped\); line 1: not a known/);
    await expect(readText("ClientIP,EdgeStartTimestamp,ClientRequestURI\n")).rejects.toThrow(
      /a header but no requests/,
    );
    await expect(readLogs([join(folder, "none")], {}, () => {})).rejects.toThrow(/there is no such file/);
    await expect(readLogs([folder], {}, () => {})).rejects.toThrow(/it is a directory/);
  });

  test("fails with an error that names its format or its defect", async () => {
    const trace = {
      Event: { Request: { URL: "https://a.example/" } },
      EventTimestampMs: 1_768_202_820_120,
      ScriptName: "a",
    };
    for (const [line, message] of [
      [JSON.stringify(trace), /Workers Trace Events: this dataset has no IP addresses/],
      ["GET https://a.example/ - Ok @ 1/12/2026, 7:27:00 AM", /--format json/],
      ["2026/01/12 07:27:00 [error] 31#31: *1 open() failed, client: 203.0.113.9", /error log/],
      ['"203.0.113.9",1506702504433000200,"3a6050bcbe121a87"', /a table without a header/],
      [LINE.replace("203.0.113.9", "client7.example.net"), /a host name, not an IP address/],
      [lineFrom("-"), /the client field is "-"/],
      ['{"time":"01/12/2026 07:27:00","ip":"203.0.113.9","method":"GET","path":"/"}', /ambiguous date/],
    ] as const) {
      await expect(readText(`${line}\n`)).rejects.toThrow(message);
    }
  });

  test("fails before any of the other logs is read", async () => {
    const seen: unknown[] = [];
    const good = file("good", LINE);
    await expect(readLogs([good, join(folder, "none")], {}, () => void seen.push(1))).rejects.toThrow(
      /no such file/,
    );
    expect(seen).toEqual([]);
  });
});

describe("custom field names", () => {
  const customLog =
    '{"when":"2025-12-17T09:03:01Z","who":{"visitor":"203.0.113.9"},"verb":"post","page":"/cart","ip":"10.0.0.1"}\n';

  test("are mapped with --fields and --client", async () => {
    const { entries } = await readText(customLog, {
      client: "visitor",
      fields: { time: "when", path: "page" },
    });
    expect(entries).toEqual([
      {
        at: Date.parse("2025-12-17T09:03:01Z"),
        wholeSecond: true,
        client: "203.0.113.9",
        request: { method: "POST", target: "/cart" },
      },
    ]);
  });

  test("are reported if the log lacks them, without falling back to other fields", async () => {
    await expect(readText(customLog)).rejects.toThrow(/no time .*--fields time=NAME/);
    await expect(
      readText(customLog, { client: "guest", fields: { time: "when", path: "page" } }),
    ).rejects.toThrow('the client field "guest" is missing');
  });

  test("are rejected for a format without field names", async () => {
    await expect(readText(LINE, { client: "x-real-ip" })).rejects.toThrow(
      /--client accepts only first or last/,
    );
    await expect(readText(LINE, { fields: { time: "when" } })).rejects.toThrow(/no field names/);
  });

  test("are rejected if they are empty or map an unknown field", async () => {
    await expect(readText(customLog, { fields: { tiem: "when" } })).rejects.toThrow(
      /--fields "tiem=when": expected one of time, client/,
    );
    await expect(readText(customLog, { client: "" })).rejects.toThrow(/--client/);
  });
});

describe("the client of a log from behind a proxy", () => {
  const proxiedLine = (client: string) => `${lineFrom("198.51.100.9")} "-" "curl/8" "${client}"\n`;
  const all = Array.from({ length: 200 }, (_, index) => `192.0.2.${index}`);

  test("is taken from the forwarding header", async () => {
    expect(await readClients(proxiedLine("192.0.2.1, 10.0.0.1"))).toEqual(["192.0.2.1"]);
    expect(await readClients(proxiedLine("10.0.0.7, 192.0.2.1"))).toEqual(["192.0.2.1"]);
    expect(await readClients(proxiedLine("-"))).toEqual(["198.51.100.9"]);
    const json = { time: "2025-12-17T09:03:01Z", remote_addr: "198.51.100.9", request: "GET / HTTP/1.1" };
    for (const name of ["http_x_forwarded_for", "http_cf_connecting_ip", "xff", "client_ip", "X-Real-IP"]) {
      expect(await readClients(JSON.stringify({ ...json, [name]: "192.0.2.1" })), name).toEqual([
        "192.0.2.1",
      ]);
    }
  });

  test("is the second field if the line starts with a server or a proxy", async () => {
    for (const first of ["198.51.100.9", "198.51.100.9:443", "shop.example.com:443", "shop"]) {
      expect(await readClients(`${first} ${LINE}`), first).toEqual(["203.0.113.9"]);
    }
    expect((await readText(`198.51.100.9 ${LINE}`, { client: "first" })).entries[0]?.client).toBe(
      "198.51.100.9",
    );
  });

  test("can be taken from another field with --client", async () => {
    const unusualLine = `${lineFrom("198.51.100.9")} "-" "curl/8" 0.004 "192.0.2.1"\n`;
    expect(await readClients(unusualLine)).toEqual(["198.51.100.9"]);
    for (const client of ["last", "x-forwarded-for", "$http_x_forwarded_for"]) {
      expect((await readText(unusualLine, { client })).entries[0]?.client).toBe("192.0.2.1");
    }
    for (const client of ["first", "remote_addr", "%h"]) {
      expect((await readText(proxiedLine("192.0.2.1"), { client })).entries[0]?.client).toBe("198.51.100.9");
    }
  });

  test("ignores a forged forwarding header if the log is not from behind a proxy", async () => {
    const log = all
      .map((client, index) => `${lineFrom(client)} "-" "curl/8" "${index === 7 ? "203.0.113.1" : "-"}"\n`)
      .join("");
    const { entries, file } = await readText(log);
    expect(entries.map(({ client }) => client)).toEqual(all);
    expect(file.warnings).toEqual([expect.stringMatching(/from 192\.0\.2\.7 was ignored/)]);
    const plain = await readText(log, { client: "remote_addr" });
    expect(plain.entries.map(({ client }) => client)).toEqual(all);
    expect(plain.file.warnings).toEqual([]);
  });

  test("gets a warning if nearly all requests come from a few IP addresses, or from Cloudflare", async () => {
    const log = all.map(proxiedLine).join("");
    expect((await readText(log)).file.warnings).toEqual([
      expect.stringMatching(/behind a proxy \(198\.51\.100\.9\).*TRUSTED_PROXIES/),
    ]);
    const { file } = await readText(log, { client: "first" });
    expect(file.warnings).toEqual([
      expect.stringMatching(/^100 % of the requests come from 198\.51\.100\.9.*--client/),
    ]);
    const edges = all.map((_, index) => `${lineFrom(`172.68.${index}.7`)}\n`).join("");
    expect((await readText(edges)).file.warnings).toEqual([
      expect.stringMatching(/Cloudflare's IP addresses.*--client/),
    ]);
  });
});

describe("a table that a spreadsheet saved", () => {
  const rows = (time: string, separator = ",") =>
    [`ClientIP,EdgeStartTimestamp,ClientRequestMethod,ClientRequestURI`, `203.0.113.9,${time},GET,"/a,b;c"`]
      .join("\n")
      .replace(/,(?!b)/g, separator);

  test("may have any separator, a title and quotes", async () => {
    for (const text of [
      rows("2025-12-17T09:03:01Z"),
      rows("2025-12-17T09:03:01Z", ";"),
      rows("2025-12-17T09:03:01Z", "\t"),
      `sep=;\n${rows("2025-12-17T09:03:01Z", ";")}`,
      `Requests of Wednesday\n\n${rows("2025-12-17 09:03:01")}`,
      rows("1765962181#5", ";").replace("#", ","),
    ]) {
      const { entries } = await readText(text);
      expect(entries.map(({ client, request }) => [client, request.target])).toEqual([
        ["203.0.113.9", "/a,b;c"],
      ]);
      expect(Math.floor((entries[0]?.at ?? 0) / 1_000)).toBe(1_765_962_181);
    }
  });

  test("may have dates with dots", async () => {
    expect((await readText(rows("03.11.2026 09:03:01"))).file).toMatchObject({ parsed: 1, leftOut: 0 });
  });

  test("may be a concatenation of two tables", async () => {
    const { file } = await readText(`${rows("2025-12-17T09:03:01Z")}\n${rows("2025-12-17T09:03:02Z")}\n`);
    expect(file).toMatchObject({ parsed: 2, leftOut: 0 });
  });

  test("is rejected if the spreadsheet rounded or reformatted a value", async () => {
    await expect(readText(rows("1.76596E+18"))).rejects.toThrow(/a spreadsheet rounded/);
    await expect(readText(rows("07/12/2025 09:03:01"))).rejects.toThrow(/ambiguous date/);
    await expect(readText(rows("2025-12-17 09:03"))).rejects.toThrow(/without seconds/);
    await expect(readText(rows("2025-12-17T09:03:01Z").replaceAll('"', ""))).rejects.toThrow(
      /different number of columns/,
    );
  });
});

describe("a log with dates such as 11/03/2026", () => {
  const buildLog = (dates: readonly string[]): string =>
    ["time,ip,method,path", ...dates.map((date) => `${date} 09:03:01,203.0.113.9,GET,/`)].join("\n");
  const readDays = async (log: string): Promise<readonly string[]> =>
    (await readText(log)).entries.map(({ at }) => new Date(at).toISOString().slice(5, 10));

  test.each([
    [
      ["11/03/2026", "11/23/2026", "12/01/2026"],
      ["11-03", "11-23", "12-01"],
    ],
    [
      ["03/11/2026", "23/11/2026", "01/12/2026"],
      ["11-03", "11-23", "12-01"],
    ],
    [["11/11/2026"], ["11-11"]],
  ])("is read if it allows only one order: %j", async (dates, days) => {
    expect(await readDays(buildLog(dates))).toEqual(days);
  });

  test("loses no request if only its last line shows the order", async () => {
    const days = await readDays(buildLog([...Array(8_000).fill("11/03/2026"), "11/23/2026"]));
    expect(days).toEqual([...Array(8_000).fill("11-03"), "11-23"]);
  });

  test("may be in the common log format", async () => {
    const lines = ["11/03/2026", "11/23/2026"].map((date) => LINE.replace("17/Dec/2025:", `${date} `));
    expect(await readDays(lines.join("\n"))).toEqual(["11-03", "11-23"]);
  });

  test.each([
    [["11/03/2026", "11/04/2026"], /2 skipped\); line 2: an ambiguous date/],
    [["11/23/2026", "11/03/2026", "23/11/2026"], /day first and with the month first, on lines 2 and 4/],
  ])("is refused if it allows both orders or none: %j", async (dates, cause) => {
    await expect(readText(buildLog(dates))).rejects.toThrow(cause);
  });
});

test.each([
  ["JSON", (rows: readonly object[]) => rows.map((row) => JSON.stringify(row))],
  [
    "CSV",
    (rows: readonly object[]) => [Object.keys(Object(rows[0])), ...rows.map(Object.values)].map(String),
  ],
])("in Logpush's %s, only the requests of visitors count", async (_format, toLines) => {
  const rows = ["eyeball", "edgeWorkerFetch", "edgeWorkerCacheAPI", "edgeWorkerFetch"].map((source) => ({
    EdgeStartTimestamp: "2027-01-07T10:00:00Z",
    ClientIP: "198.51.100.1",
    ClientRequestMethod: "GET",
    ClientRequestURI: "/",
    ClientRequestSource: source,
  }));
  expect((await readText(toLines(rows).join("\n"))).file).toMatchObject({
    parsed: 1,
    reasons: [
      { count: 2, problem: 'not a request from a visitor, but from "edgeWorkerFetch"' },
      { count: 1, problem: expect.stringContaining("edgeWorkerCacheAPI") },
    ],
  });
});

test("an application's own field requestSource leaves out no request", async () => {
  const row = {
    time: "2027-01-07T10:00:00Z",
    ip: "198.51.100.1",
    method: "GET",
    path: "/",
    requestSource: "app",
  };
  expect(await readClients(JSON.stringify(row))).toEqual(["198.51.100.1"]);
});
