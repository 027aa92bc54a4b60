/** Announcements travel through hubs and may arrive late. That must not cause false rejections. */
import { expect, it } from "vitest";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { getOutcome, isAdmitted, ManualWorld, type Message } from "../../support/manual-world.ts";

/** Short enough that a revocation does not time out. */
const LATE_MS = 400;
const STEP_MS = 10;

/** A world that delays announcements, and delivers all other messages at once. */
class LateWorld extends ManualWorld {
  readonly #late: { readonly at: number; readonly announcement: Message }[] = [];

  deliverDue(): void {
    for (let next = this.network.shift(); next !== undefined; next = this.network.shift()) {
      if (next.kind === "announcement") {
        this.#late.push({ at: this.now + LATE_MS, announcement: next });
      } else {
        this.deliver(next);
      }
    }
    while ((this.#late[0]?.at ?? this.now + 1) <= this.now) {
      this.deliver(this.#late.shift()?.announcement as Message);
    }
  }

  /** Sends a request to a node, and then advances the time. */
  requestAt(node: number, everyMs: number) {
    const request = this.request(node);
    this.deliverDue();
    for (let ms = 0; ms < everyMs; ms += STEP_MS) {
      this.tick(STEP_MS);
      this.deliverDue();
    }
    return request;
  }
}

it.each([
  { limit: 1, seconds: 4, everyMs: 4_050, at: [0, 0, 0, 0, 0, 0, 0, 0] },
  { limit: 3, seconds: 6, everyMs: 2_020, at: [0, 0, 0, 1] },
])(
  "late announcements reject no request under a limit of $limit in $seconds s, with one every $everyMs ms at isolates $at",
  (client) => {
    const { limit, seconds, everyMs, at } = client;
    const rules = readRules([{ name: "a", limit, window: `${seconds}s`, threshold: limit }]);
    const world = new LateWorld({ nodes: 2, rules });
    expect(at.map((node) => isAdmitted(world.requestAt(node, everyMs)))).not.toContain(false);
  },
);

it.each([
  { kind: "announcement", isolate: "that was not involved", retryAt: 1 },
  { kind: "announcement", isolate: "that was rejected", retryAt: 0 },
  { kind: "reply", isolate: "that was rejected", retryAt: 0 },
])("a late $kind does not extend the block at an isolate $isolate", ({ kind, retryAt }) => {
  const world = new ManualWorld({
    nodes: 2,
    rules: readRules([{ name: "a", limit: 2, window: "6s", threshold: 1, grace: 0, deadline: "1s" }]),
  });
  const freeAt = world.now + 6_000;
  for (const node of [0, 1]) {
    expect(isAdmitted(world.requestAndDeliver(node))).toBe(true);
  }
  const rejected = world.request(0);
  const late: Message[] = [];
  for (let next = world.network.shift(); next !== undefined; next = world.network.shift()) {
    if (next.kind === kind) {
      late.push(next);
    } else {
      world.deliver(next);
    }
  }
  expect(late).not.toEqual([]);
  world.tick(800);
  for (const message of late) {
    world.deliver(message);
  }
  expect(isAdmitted(rejected)).toBe(false);

  world.tick(freeAt + 10 - world.now);
  expect(getOutcome(world.requestAndDeliver(retryAt))).toBe("owner");
});

it("the owner rejects the first request over the limit, and all isolates reject later ones locally", () => {
  const world = new ManualWorld({
    nodes: 3,
    rules: readRules([{ name: "a", limit: 3, window: "6s", threshold: 3 }]),
  });
  const outcomes = [0, 0, 0, 1, 2, 0].map((node) => getOutcome(world.requestAndDeliver(node)));
  expect(outcomes.slice(3)).toEqual(["denied (owner)", "denied (blocked)", "denied (blocked)"]);
});
