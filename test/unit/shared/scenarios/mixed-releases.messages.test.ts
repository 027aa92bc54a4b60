/** Version 0.12.0 decodes the messages of the current code, and the current code decodes what it encodes. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../../previous-release.ts";
import { current, previous } from "../../support/released-code.ts";
import {
  announcement,
  command,
  commandReply,
  leaseReply,
  leaseRequest,
} from "../protocol/arbitrary-messages.ts";

describe.skipIf(PREVIOUS === undefined).each([
  ["from", previous, current],
  ["to", current, previous],
])("%s version 0.12.0", (_direction, from, to) => {
  it("lease requests and their replies are decoded unchanged", async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(leaseRequest, leaseReply), { maxLength: 4 }), (pairs) => {
        const requests = pairs.map(([item]) => item);
        const replies = pairs.map(([, item]) => item);
        expect(to.decodeLeaseRequests(from.encodeLeaseRequests(requests))).toMatchObject({ value: requests });
        expect(to.decodeReply(from.encodeReply(replies), requests)).toMatchObject({ replies });
      }),
    );
  });

  it("announcements are decoded unchanged, alone and in a hub's feed", async () => {
    await fc.assert(
      fc.property(fc.array(announcement, { maxLength: 4 }), (news) => {
        expect(to.decodeAnnouncements(from.encodeAnnouncements(news))).toMatchObject({ value: news });
        const frame = { feed: "f", after: 1, upTo: 2, news };
        expect(to.decodeFeed(from.encodeFeed(frame))).toMatchObject({ value: frame });
      }),
    );
  });

  it("commands and their replies are decoded unchanged", async () => {
    await fc.assert(
      fc.property(command, commandReply, (command, reply) => {
        expect(to.decodeCommand(from.encodeCommand(command))).toMatchObject({ value: command });
        expect(to.decodeCommandReply(from.encodeCommandReply(reply))).toMatchObject({ value: reply });
      }),
    );
  });
});
