/** Schema numbers: what is written under one that this code does not know is refused, in words that everyone reads. */
import { Packr } from "msgpackr";
import { describe, expect, it } from "vitest";
import { decodeAnnouncements, decodeFeed } from "../../../shared/protocol/announcements.ts";
import { decodeEnvelope, encode } from "../../../shared/protocol/codec.ts";
import {
  decodeLeaseRequests,
  decodeReply,
  encodeLeaseRequests,
  encodeRefusal,
} from "../../../shared/protocol/lease-codec.ts";
import { LEASE_SCHEMA, SCHEMA, SCHEMA_MIN } from "../../../shared/protocol/schema.ts";
import { askWith } from "../core/credit-asks.ts";
import { firstRelease } from "./first-release.ts";
import { releaseBefore } from "./release-before.ts";

const pack = (frame: unknown): Uint8Array => new Packr({ useRecords: false }).pack(frame);

describe.each([
  ["of the first release", 1, firstRelease],
  ["of commit 314bc4d", 2, releaseBefore],
])("a message %s", (_what, schema, { asks, reply, news, feed }) => {
  it("is refused whole: nothing of it is guessed", () => {
    const unknown = { ok: false, error: "unknown-schema", schema };
    expect([decodeLeaseRequests(asks), decodeAnnouncements(news), decodeFeed(feed)]).toEqual([
      unknown,
      unknown,
      unknown,
    ]);
    expect(decodeReply(reply, [askWith()])).toEqual({ ok: false, error: "unknown-schema" });
  });
});

describe("a refusal", () => {
  it("is written in the oldest schema, and says which one would be read", () => {
    const read = decodeEnvelope(encodeRefusal("unknown-schema"));
    const value = { error: "unknown-schema", speaks: LEASE_SCHEMA };
    expect(read).toEqual({ schema: SCHEMA_MIN, value, rest: [] });
  });

  it.each([1, 2, LEASE_SCHEMA, LEASE_SCHEMA + 1])(
    "is no answer, whatever its owner speaks: schema %d",
    (speaks) => {
      for (const error of ["unknown-schema", "malformed"])
        expect(decodeReply(encode({ error, speaks }, 1), [askWith()])).toEqual({ ok: false, error, speaks });
    },
  );
});

describe("a schema number", () => {
  it.each([0, -1, 1.5, 1, 2, LEASE_SCHEMA + 1, 99, 2 ** 53, Number.NaN, "2", null, undefined, [2]])(
    "of %s is none in which this code is asked, or told news",
    (schema) => {
      const bytes = pack([schema, []]);
      expect(decodeLeaseRequests(bytes)).toMatchObject({ ok: false });
      expect(decodeAnnouncements(bytes)).toMatchObject({ ok: false });
    },
  );

  it.each([0, SCHEMA + 1])("of %d is none in which this code writes rows, commands or reports", (schema) => {
    expect(() => encode([], schema)).toThrow("broken invariant");
  });

  it("is the first thing that any reader finds", () => {
    expect(decodeEnvelope(encodeLeaseRequests([]))).toEqual({ schema: LEASE_SCHEMA, value: [], rest: [] });
  });

  it("is looked for in bytes only: anything else is malformed", () => {
    for (const value of [undefined, null, 0, "text", [1, []], { length: 3 }, new ArrayBuffer(4)])
      expect(decodeEnvelope(value)).toBeUndefined();
  });
});
