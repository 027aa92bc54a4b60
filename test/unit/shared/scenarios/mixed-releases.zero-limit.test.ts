/** The oldest compatible release has no limit of 0. It decodes all messages and rows with one, as a limit of 1. */
import { describe, expect, it } from "vitest";
import { encodeAnnouncements } from "../../../../shared/protocol/announcements.ts";
import { encodeCommand, encodeCommandReply } from "../../../../shared/protocol/commands.ts";
import { encodeLeaseRequests } from "../../../../shared/protocol/lease-codec.ts";
import { buildPolicy } from "../../../../shared/rules/policy.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../../../shared/rules/window-alignment.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { buildLeaseRequest, NOW } from "../../support/lease-request-fixtures.ts";
import { released, releasedFrames } from "../../support/released-code.ts";
import { at, T0, TestOwner } from "../../support/test-owner.ts";

const [zeroRule] = readRules([{ name: "a", limit: 0, window: "1m" }]) as [Rule];
const rule = buildPolicy(zeroRule, getWindowAlignment(zeroRule, 0, NOW));
const zeroOverride = { kind: "override", limit: 1, none: true, until: at(60_000) } as const;

describe.skipIf(released === undefined)("the oldest compatible release", () => {
  const frames = releasedFrames as NonNullable<typeof releasedFrames>;

  it("decodes a limit of 0 as 1 in a lease request and in a command", () => {
    const { version, limit, none } = rule;
    expect([limit, none]).toEqual([1, true]);
    const read = released?.receiveRequests(encodeLeaseRequests([buildLeaseRequest({ rule })]), NOW);
    expect(read).toMatchObject({ requests: [{ rule: { version, limit: 1 } }] });
    const frame = encodeCommand({ rule, key: buildLeaseRequest().key, action: zeroOverride });
    expect(frames.decodeCommand(frame)).toMatchObject({ ok: true, value: { action: { limit: 1 } } });
  });

  it("decodes the row, the announcement and the command reply of a client with a limit of 0", () => {
    const owner = new TestOwner(rule);
    const { announcement, reply } = owner.command(zeroOverride);
    expect(frames.decodeRow(owner.row)).toMatchObject({ policy: { limit: 1 }, override: { limit: 1 } });
    const bytes = encodeAnnouncements(announcement === undefined ? [] : [announcement]);
    expect(released?.decodeNews(bytes, T0)).toMatchObject([{ fullMs: 60_000 }]);
    expect(frames.decodeCommandReply(encodeCommandReply(reply))).toMatchObject({
      ok: true,
      value: { result: { limit: 1, override: { limit: 1 } } },
    });
  });

  it("refuses a refund command as malformed", () => {
    const frame = encodeCommand({ rule, key: buildLeaseRequest().key, action: { kind: "refund", cost: 3 } });
    expect(frames.decodeCommand(frame)).toMatchObject({ ok: false, error: "malformed" });
  });
});
