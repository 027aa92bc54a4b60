/** Messages to and from earlier releases, encoded and decoded by their own code. */
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  decodeFeed,
  encodeFeed,
  restoreAnnouncement,
  retainAnnouncement,
} from "../../../../shared/protocol/announcements.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../../shared/protocol/codec.ts";
import { decodeCommand } from "../../../../shared/protocol/command-schema.ts";
import {
  decodeCommandReply,
  encodeCommand,
  encodeCommandReply,
} from "../../../../shared/protocol/commands.ts";
import { epochMs } from "../../../../shared/time.ts";
import { cases } from "../../../length.ts";
import { codePoint } from "../../support/code-point.ts";
import { NOW } from "../../support/lease-request-fixtures.ts";
import { current } from "../../support/mixed-fleet.ts";
import { COMPATIBLE, modules01, released, releasedFrames } from "../../support/released-code.ts";
import {
  announcement,
  command,
  commandReply,
  leaseReply,
  leaseRequest,
  realisticAnnouncement,
} from "../protocol/arbitrary-messages.ts";

describe.skipIf(released === undefined)("between the current code and earlier releases", () => {
  const frames = releasedFrames as NonNullable<typeof releasedFrames>;

  it.each(
    COMPATIBLE.flatMap(([commit, previous]) => [
      [`from ${commit}`, previous, current] as const,
      [`to ${commit}`, current, previous] as const,
    ]),
  )("lease requests, replies and announcements %s are decoded unchanged", (_title, from, to) => {
    const pairs = fc.array(fc.tuple(leaseRequest, leaseReply), { maxLength: 4 });
    fc.assert(
      fc.property(pairs, fc.array(announcement, { maxLength: 4 }), (pairs, announcements) => {
        const requests = pairs.map(([item]) => item);
        const replies = pairs.map(([, item]) => item);
        const received = to.receiveRequests(from.encodeAsks(requests, NOW), NOW);
        expect(received?.requests).toEqual(requests);
        expect(from.decodeReply(received?.reply(replies) as Uint8Array, requests, NOW)).toEqual(replies);
        expect(to.decodeNews(from.encodeNews(announcements, NOW), NOW)).toEqual(announcements);
      }),
    );
  });

  it("feed frames are decoded in both directions, with the announcements' remaining durations", () => {
    const later = epochMs(NOW + 4_000);
    fc.assert(
      fc.property(
        fc.array(realisticAnnouncement, { maxLength: 4 }),
        fc.boolean(),
        (announcements, isWatched) => {
          const position = { feed: "f", after: 1, upTo: 2 };
          const restored = announcements.map((item) =>
            restoreAnnouncement(retainAnnouncement(item, NOW), later),
          );
          const keys = ["0123456789abcdef.0011223344556677"];
          const until = { watched: { until: epochMs(later + 9), keys } };
          const forMs = { watched: { forMs: 9, keys } };
          const retained = announcements.map((item) => frames.keep(item, NOW));
          const old = frames.encodeFeed({ ...position, news: retained, ...(isWatched && until) }, 3, later);
          const value = { ...position, news: restored, ...(isWatched && forMs) };
          expect(decodeFeed(old)).toMatchObject({ ok: true, value });
          const read = frames.decodeFeed(encodeFeed(value as never), later);
          expect(read).toMatchObject({
            ok: true,
            value: { ...position, news: restored, ...(isWatched && until) },
          });
        },
      ),
    );
  });

  it("commands and their replies are decoded in both directions", () => {
    fc.assert(
      fc.property(command, commandReply, (command, reply) => {
        expect(frames.decodeCommand(encodeCommand(command))).toMatchObject({ ok: true, value: command });
        expect(decodeCommand(frames.encodeCommand(command))).toMatchObject({ ok: true, value: command });
        expect(frames.decodeCommandReply(encodeCommandReply(reply))).toMatchObject({ ok: true });
        expect(decodeCommandReply(frames.encodeCommandReply(reply))).toMatchObject({
          ok: true,
          value: reply,
        });
      }),
    );
  });
});

// Version 0.1.0 used another MessagePack library. Every row, message, report and call passes through this envelope.
describe.skipIf(modules01 === undefined)("the envelope of version 0.1.0", () => {
  const previous = modules01 as { seal: typeof encodeEnvelope; openEnvelope: typeof decodeEnvelope };
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom(undefined, null, true, false),
      fc.maxSafeInteger(),
      fc.double().filter((number) => !Object.is(number, -0)),
      fc.string({ unit: codePoint, maxLength: 300, size: "max" }),
      fc.uint8Array({ maxLength: 300, size: "max" }),
      fc.array(tie("value"), { maxLength: 20 }),
      fc.dictionary(fc.stringMatching(/^[a-zA-Z]{1,40}$/), tie("value"), { maxKeys: 20 }),
    ),
  }));

  it("holds the same value, whichever release writes or reads it", () => {
    fc.assert(
      fc.property(value, (value) => {
        const expected = previous.openEnvelope(previous.seal(2, value));
        expect(expected).toBeDefined();
        expect(previous.openEnvelope(encodeEnvelope(2, value))).toStrictEqual(expected);
        expect(decodeEnvelope(previous.seal(2, value))).toStrictEqual(expected);
      }),
      { numRuns: cases(2_000) },
    );
  });

  it("has its own buffer, because storage would keep the whole of a shared one", () => {
    const bytes = encodeEnvelope(2, "first");
    encodeEnvelope(2, "second");
    expect([bytes.buffer.byteLength, decodeEnvelope(bytes)?.value]).toEqual([bytes.length, "first"]);
  });
});
