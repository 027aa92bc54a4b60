/** Parses server-sent events. */
import { describe, expect, it } from "vitest";
import { EventStreamReader } from "../../../../../../plugins/dashboard/page/stream/event-stream.ts";

describe("server-sent events", () => {
  it("are parsed correctly however they are split into chunks", () => {
    const text = ': hi\r\ndata: {"a":1}\r\n\r\nevent: x\ndata: one\ndata: two\n\nid: 1\n\ndata:three\r\r';
    for (let size = 1; size <= text.length; size += 1) {
      const reader = new EventStreamReader();
      const events: string[] = [];
      for (let at = 0; at < text.length; at += size) {
        events.push(...reader.read(text.slice(at, at + size)));
      }
      events.push(...reader.read("\n"));
      expect(events).toEqual(['{"a":1}', "one\ntwo", "three"]);
    }
  });
});
