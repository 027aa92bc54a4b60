import { expect, it } from "vitest";
import {
  BACKLOG_MAX,
  BACKLOG_WAIT_MAX,
  Backlog,
  type BacklogSlot,
} from "../../../../../shared/isolate/waiting/backlog.ts";
import { at } from "../../../support/test-owner.ts";

const fill = (backlog: Backlog, source: number, ms = 0): BacklogSlot[] =>
  Array.from({ length: BACKLOG_MAX + 1 }).flatMap(() => backlog.acquire(source, at(ms)) ?? []);

it("leaves a fifth of the free slots to other sources, and never exceeds BACKLOG_MAX", () => {
  const backlog = new Backlog();
  const counts = Array.from({ length: 10 }, (_, source) => fill(backlog, source).length);
  expect(counts[0]).toBe(Math.ceil(0.8 * BACKLOG_MAX));
  expect(counts.reduce((a, b) => a + b)).toBe(BACKLOG_MAX);
});

it("frees a slot once, when it is released or has expired", () => {
  const backlog = new Backlog();
  const slots = fill(backlog, 1);
  for (const slot of slots.slice(0, 10)) {
    backlog.release(slot);
  }
  expect(fill(backlog, 1)).toHaveLength(10);
  expect(fill(backlog, 1, BACKLOG_WAIT_MAX - 1)).toHaveLength(0);
  expect(fill(backlog, 1, BACKLOG_WAIT_MAX)).toHaveLength(slots.length);
  for (const slot of slots) {
    backlog.release(slot);
  }
  expect(fill(backlog, 1, BACKLOG_WAIT_MAX)).toHaveLength(0);
});
