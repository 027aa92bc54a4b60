/** A message in an unknown schema is refused, in a format that a peer of any schema can decode. */
import { Packr } from "msgpackr";
import { describe, expect, it } from "vitest";
import { decodeAnnouncements, decodeFeed } from "../../../../shared/protocol/announcements.ts";
import { decodeEnvelope, encode } from "../../../../shared/protocol/codec.ts";
import {
  decodeLeaseRequests,
  decodeReply,
  encodeLeaseRequests,
  encodeRefusal,
} from "../../../../shared/protocol/lease-codec.ts";
import { LEASE_SCHEMA, PLAN_WINDOWS_SCHEMA, SCHEMA, SCHEMA_MIN } from "../../../../shared/protocol/schema.ts";
import { buildLeaseRequest } from "../../support/lease-request-fixtures.ts";
import { schema1 } from "./legacy/schema-1-fixtures.ts";
import { schema2 } from "./legacy/schema-2-fixtures.ts";

const pack = (frame: unknown): Uint8Array => new Packr({ useRecords: false }).pack(frame);

describe.each([
  ["in schema 1", 1, schema1],
  ["in schema 2", 2, schema2],
])("a message %s", (_title, schema, { asks, reply, news, feed }) => {
  it("is refused as an unknown schema", () => {
    const unknown = { ok: false, error: "unknown-schema", schema };
    expect([decodeLeaseRequests(asks), decodeAnnouncements(news), decodeFeed(feed)]).toEqual([
      unknown,
      unknown,
      unknown,
    ]);
    expect(decodeReply(reply, [buildLeaseRequest()])).toEqual({ ok: false, error: "unknown-schema" });
  });
});

describe("a refusal", () => {
  it("is encoded in the oldest schema, and names the supported one", () => {
    const read = decodeEnvelope(encodeRefusal("unknown-schema"));
    const value = { error: "unknown-schema", speaks: LEASE_SCHEMA };
    expect(read).toEqual({ schema: SCHEMA_MIN, value, rest: [] });
  });

  it.each([1, 2, LEASE_SCHEMA, LEASE_SCHEMA + 1])(
    "is decoded as an error for any supported schema that it names: %d",
    (speaks) => {
      for (const error of ["unknown-schema", "malformed"]) {
        expect(decodeReply(encode({ error, speaks }, 1), [buildLeaseRequest()])).toEqual({
          ok: false,
          error,
          speaks,
        });
      }
    },
  );
});

describe("a schema number", () => {
  it.each([0, -1, 1.5, 1, 2, PLAN_WINDOWS_SCHEMA + 1, 99, 2 ** 53, Number.NaN, "2", null, undefined, [2]])(
    "of %s is refused in lease requests and announcements",
    (schema) => {
      const bytes = pack([schema, []]);
      expect(decodeLeaseRequests(bytes)).toMatchObject({ ok: false });
      expect(decodeAnnouncements(bytes)).toMatchObject({ ok: false });
    },
  );

  it.each([0, SCHEMA + 1])("of %d cannot be used to encode rows, commands or reports", (schema) => {
    expect(() => encode([], schema)).toThrow("broken invariant");
  });

  it("is the first element of every envelope", () => {
    expect(decodeEnvelope(encodeLeaseRequests([]))).toEqual({ schema: LEASE_SCHEMA, value: [], rest: [] });
  });

  it("is read only from a byte array, and any other value is malformed", () => {
    for (const value of [undefined, null, 0, "text", [1, []], { length: 3 }, new ArrayBuffer(4)]) {
      expect(decodeEnvelope(value)).toBeUndefined();
    }
  });
});
