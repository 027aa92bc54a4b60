/** Reads the cookies and query parameters of a Worker's request. */
import { describe, expect, it, vi } from "vitest";
import { WorkerRequestAttributes } from "../../../../worker/http/request-attributes.ts";

const REQUEST_URL = "http://example.com/?a=1&b=2&a=%33";

function createRequest(headers: Record<string, string>) {
  const request = new Request(REQUEST_URL, { headers });
  return {
    request,
    attributes: new WorkerRequestAttributes(request, { hostname: "example.com", pathname: "/" }),
  };
}

describe("cookies", () => {
  it.each<[string, Record<string, readonly string[]>]>([
    ["a=1; b=2; a=3", { a: ["1", "3"], b: ["2"], c: [] }],
    [" a = 1 ;b; =x;; b=2=3", { a: ["1"], b: ["2=3"], "": ["x"] }],
    ["a=1, b=2", { a: ["1"], b: ["2"] }],
    ["a=1, 2; b=3,c=4", { a: ["1, 2"], b: ["3,c=4"], c: [] }],
    ["__proto__=1; constructor=2", { ["__proto__"]: ["1"], constructor: ["2"], toString: [] }],
    ["", { a: [] }],
  ])("are parsed from the header %j", (header, expected) => {
    const { attributes } = createRequest({ Cookie: header });
    for (const [name, values] of Object.entries(expected)) {
      expect(attributes.cookie(name)).toEqual(values);
    }
  });
});

it("names of cookies and query parameters are case-sensitive", () => {
  const request = new Request("http://example.com/?id=1&ID=2", { headers: { Cookie: "sid=a; SID=b" } });
  const attributes = new WorkerRequestAttributes(request, { hostname: "example.com", pathname: "/" });
  expect([attributes.cookie("sid"), attributes.cookie("SID"), attributes.cookie("Sid")]).toEqual([
    ["a"],
    ["b"],
    [],
  ]);
  expect([attributes.query("id"), attributes.query("ID"), attributes.query("Id")]).toEqual([
    ["1"],
    ["2"],
    [],
  ]);
});

it("a repeated query parameter returns all its values, decoded", () => {
  const { attributes } = createRequest({});
  expect([attributes.query("a"), attributes.query("b"), attributes.query("c")]).toEqual([
    ["1", "3"],
    ["2"],
    [],
  ]);
});

it("the Cookie header is read once, however many rules use it", () => {
  const { request, attributes } = createRequest({ Cookie: "a=1" });
  const get = vi.spyOn(request.headers, "get");
  for (let rule = 0; rule < 1_000; rule++) {
    attributes.cookie(`c${rule}`);
  }
  expect(get.mock.calls).toEqual([["Cookie"]]);
});
