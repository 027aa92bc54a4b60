/** `onecount import` with the lists that operators have, against a running Worker. */
import { expect, it } from "vitest";
import { BASE_RULE, cleanUpAfterAll, deploy } from "./ban-lists-deployment.ts";

cleanUpAfterAll();
const exact = { ...BASE_RULE, limit: 100, threshold: 1 };
const worker = await deploy({
  rules: { login: { ...exact, match: { path: "/login" } }, api: exact },
});

const getStatuses = (...ips: readonly string[]): Promise<number[]> =>
  Promise.all(ips.map(async (ip) => (await worker.visit("/login", ip)).status));

it("bans a list of addresses, reports its bad lines by number, and can be repeated", async () => {
  const list = [
    "# January",
    "203.0.113.5 # scraper",
    "203.0.113.10:443",
    "198.51.100.*",
    "203.0.113.7/32",
    "",
    "bad.example.com",
    "2001:db8::/64",
    "203.0.113.999",
  ].join("\r\n");
  const first = await worker.runCli(
    ["import", "-", "--rule", "login", "--for", "30d", "--skip-invalid"],
    list,
  );
  expect([first.code, first.stderr]).toEqual([1, ""]);
  expect(first.stdout.split("\n")).toEqual([
    expect.stringMatching(/^line 4: .*the form 198.51.100.0\/24$/),
    expect.stringMatching(/^line 7: expected an IP address, got "bad.example.com"/),
    expect.stringMatching(/^line 9: .*got "203.0.113.999"$/),
    "",
    "4 imported, 0 skipped because they have ended, 3 failed.",
    "",
  ]);
  expect(await getStatuses("203.0.113.5", "203.0.113.10", "203.0.113.7", "2001:db8::1")).toEqual([
    429, 429, 429, 429,
  ]);
  expect(await getStatuses("198.51.100.0", "203.0.113.6")).toEqual([200, 200]);

  const entries = await worker.list("blocks", "rule=login");
  expect(entries).toHaveLength(4);
  const second = await worker.runCli(
    ["import", "-", "--rule", "login", "--for", "1h", "--json", "--skip-invalid"],
    list,
  );
  expect(JSON.parse(second.stdout)).toMatchObject({
    imported: 4,
    failed: [{ line: 4 }, { line: 7 }, { line: 9 }],
  });
  expect(await worker.list("blocks", "rule=login")).toEqual(entries);
});

it("sets overrides from a spreadsheet, and groups the lines that have the same mistake", async () => {
  const csv =
    "Customer;Rule;Limit;Until\nacme;api;2;forever\nglobex;apy;5;7d\ninitech;apy;5;7d\nhooli;api;5;01.01.2020\n";
  const { stdout } = await worker.runCli(["import", "-", "--skip-invalid"], csv);
  expect(stdout).toMatch(
    /^lines 3, 4: unknown rule "apy".*\n\n1 imported, 1 skipped because they have ended, 2 failed/,
  );
  expect(await worker.countAllowed("api", "acme", 3)).toBe(2);
});

it("imports nothing if the bans would last too long", async () => {
  expect(await worker.runCli(["import", "-", "--rule", "login", "--for", "3654d"], "192.0.2.1")).toEqual({
    code: 1,
    stdout: "",
    stderr: expect.stringContaining("--for: expected whole seconds from 1s to 3653d"),
  });
});
