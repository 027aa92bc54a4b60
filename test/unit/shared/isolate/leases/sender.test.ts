import { describe, expect, it } from "vitest";
import { applyAnnouncement } from "../../../../../shared/isolate/announcements.ts";
import type { Client } from "../../../../../shared/isolate/clients/client.ts";
import { LocalLimits } from "../../../../../shared/isolate/clients/local-limits.ts";
import { DEADLINE_AUTO_MAX, DEADLINE_AUTO_MIN } from "../../../../../shared/isolate/leases/latency.ts";
import { LeaseState } from "../../../../../shared/isolate/leases/lease-state.ts";
import {
  CONTEXT_MAX,
  getLeaseRequestAt,
  type LeaseSender,
  type SenderContext,
  type SenderStep,
  type SentLeaseRequest,
} from "../../../../../shared/isolate/leases/sender.ts";
import { WAIT_MAX, WATCHER_TIMEOUT } from "../../../../../shared/isolate/timeouts.ts";
import { WAITERS_MAX, WANT_MAX, type Waiter } from "../../../../../shared/isolate/waiting/waiter-queue.ts";
import { parseTag } from "../../../../../shared/keys/key.ts";
import type { GrantReply, LeaseReply } from "../../../../../shared/protocol/messages.ts";
import { PROBE_MIN, PROBE_UNREACHABLE_MAX } from "../../../../../shared/retry-policy.ts";
import type { Rule } from "../../../../../shared/rules/rule.ts";
import { durationMs, type EpochMs, epochMs, NEVER } from "../../../../../shared/time.ts";
import { createRules, getOutcome, isAdmitted, ManualWorld, ruleWith } from "../../../support/manual-world.ts";
import { at, MINUTE, T0 } from "../../../support/test-owner.ts";

const KEY = "0123456789abcdef".repeat(2);
const NONE = durationMs(0);
const AUTO = { deadline: "auto", onFailure: "local" } as const;

/** Returns a client with one locally allowed request at T0. */
function createClient(fields: Partial<Rule> = {}, isConnected = true): Client {
  const { clients } = new ManualWorld({ rules: [ruleWith({ deadline: durationMs(200), ...fields })] }).node(
    0,
  );
  clients.listed.isOutdated = !isConnected;
  const { hi, lo } = parseTag(KEY);
  const slot = clients.table.findOrCreate(0, hi, lo, T0);
  clients.table.add(slot, 1, T0);
  // An announcement names the client only by its hash.
  clients.openRecord(slot, KEY, undefined, T0);
  const client = clients.openRecord(slot, KEY, "ip=203.0.113.*", T0);
  if (client === undefined) {
    throw new Error("the client has no record");
  }
  return client;
}
const createSender = (fields: Partial<Rule> = {}): LeaseSender => createClient(fields).sender;

function enqueue(sender: LeaseSender, cost: number, now: EpochMs): Waiter {
  const waiter = sender.enqueue(cost, now);
  if (typeof waiter === "string") {
    throw new Error(waiter);
  }
  return waiter;
}

const CONTEXT: SenderContext = { since: T0 };
/** Returns the sender's next step for a request context at that time. */
const nextStep = (sender: LeaseSender, ms: number, context = CONTEXT): SenderStep =>
  sender.next(context, at(ms), 0);
function send(sender: LeaseSender, ms: number): SentLeaseRequest {
  const step = nextStep(sender, ms);
  if (step.kind !== "send") {
    throw new Error(`expected a send, got ${step.kind}`);
  }
  return step.call;
}

/** Returns a reply that grants all requested costs, without a lease. */
const grant = ({ request }: SentLeaseRequest, fields: Partial<GrantReply> = {}): LeaseReply => ({
  kind: "granted",
  seq: request.seq,
  epoch: 1,
  version: request.seq,
  quota: { limit: request.rule.limit, capacity: request.rule.burst ?? request.rule.limit },
  retryMs: [],
  remaining: 5,
  resetMs: MINUTE,
  credit: request.credit + request.want.reduce((sum, cost) => sum + cost, 0),
  creditMs: MINUTE,
  ...fields,
});
const receiveReply = (
  sender: LeaseSender,
  call: SentLeaseRequest,
  ms: number,
  fields?: Partial<GrantReply>,
): void => sender.onReply(grant(call, fields), at(ms), 0);

/** Returns a sender that has measured the given round trips. */
function createMeasuredSender(fields: Partial<Rule>, ...trips: readonly number[]): LeaseSender {
  const sender = createSender(fields);
  for (const ms of trips) {
    const call = sender.startCall(T0);
    receiveReply(sender, call, ms);
  }
  return sender;
}

describe("a sender", () => {
  it("has one lease request in flight, and sends later costs in order in the next one", () => {
    const sender = createSender();
    enqueue(sender, 1, T0);
    const first = send(sender, 0);
    expect(first.request).toMatchObject({ seq: 1, want: [1] });
    for (const cost of [2, 3, 1]) {
      enqueue(sender, cost, at(5));
    }
    expect(sender.isNeeded(at(99))).toBe(true);
    expect(nextStep(sender, 99)).toEqual({ kind: "wait", until: at(100) });
    expect(sender.isNeeded(at(99))).toBe(false);
    sender.onReply({ kind: "replaced", seq: 1 }, at(99), 0);
    expect(send(sender, 99).request).toMatchObject({ seq: 2, want: [1, 2, 3, 1] });
  });

  it("replaces a pure report with a new lease request instead of making a request wait for it", () => {
    const sender = createSender();
    sender.startCall(T0);
    expect(nextStep(sender, 1).kind).toBe("wait");
    enqueue(sender, 1, at(1));
    expect(send(sender, 1).request).toMatchObject({ seq: 2, spent: 1, want: [1] });
  });

  it("sends a second lease request for a burst that arrives just after the first one was sent", () => {
    const sender = createMeasuredSender(AUTO, 320);
    const early = enqueue(sender, 1, T0);
    send(sender, 0);
    enqueue(sender, 2, at(2));
    enqueue(sender, 3, at(3));
    expect([sender.isNeeded(at(3)), nextStep(sender, 3)]).toEqual([true, { kind: "wait", until: at(10) }]);
    const second = send(sender, 10);
    expect(second.request.want).toEqual([1, 2, 3]);
    // This happens only once. A later request waits for the reply.
    enqueue(sender, 4, at(12));
    expect(sender.getNextActionAt(at(12))).toBeGreaterThan(at(300));
    receiveReply(sender, second, 330);
    expect(early.state).toBe("granted");
  });

  it("sends no second lease request shortly before the first reply is due, which would add a round trip", () => {
    const sender = createMeasuredSender(AUTO, 320);
    enqueue(sender, 1, T0);
    send(sender, 0);
    enqueue(sender, 2, at(2));
    expect(sender.getNextActionAt(at(300))).toBeGreaterThan(at(300));
  });

  it("makes a request that arrives after the burst wait for the reply", () => {
    const sender = createMeasuredSender(AUTO, 320);
    enqueue(sender, 1, T0);
    send(sender, 0);
    enqueue(sender, 1, at(20));
    expect(sender.getNextActionAt(at(20))).toBeGreaterThan(at(300));
  });

  it("sends no second lease request to a shared owner, whose requests are batched", () => {
    const sender = createMeasuredSender({ ...AUTO, owners: 4 }, 320);
    enqueue(sender, 1, T0);
    send(sender, 0);
    enqueue(sender, 1, at(2));
    expect(sender.getNextActionAt(at(2))).toBeGreaterThan(at(200));
  });

  it("abandons a lease request at its deadline, and sends a probe only after a backoff", () => {
    const sender = createSender();
    const waiter = enqueue(sender, 1, T0);
    send(sender, 0);
    send(sender, 100);
    expect([nextStep(sender, 199).kind, waiter.state]).toEqual(["wait", "waiting"]);
    const probeAt = 200 + PROBE_MIN / 2;
    expect(nextStep(sender, 200)).toEqual({ kind: "wait", until: at(probeAt) });
    expect([waiter.state, sender.isInFlight(at(200))]).toEqual(["failed", false]);
    expect(send(sender, probeAt).request).toMatchObject({ seq: 2, want: [] });
  });

  it("fails a request that arrives exactly at the deadline together with the earlier ones", () => {
    const sender = createSender();
    const first = enqueue(sender, 1, T0);
    const { giveUpAt } = send(sender, 0);
    const last = enqueue(sender, 1, giveUpAt);
    expect(nextStep(sender, 200).kind).toBe("wait");
    expect([first.state, last.state]).toEqual(["failed", "failed"]);
  });

  it("drops a waiter after WAIT_MAX, because its context has ended", () => {
    const sender = createSender();
    enqueue(sender, 1, T0);
    expect([0, WAIT_MAX].map((ms) => sender.hasWaiters(at(ms)))).toEqual([true, false]);
  });

  it("does not revive an abandoned lease request if the clock moves backwards, but applies its late reply once", () => {
    const client = createClient();
    const { sender, lease } = client;
    enqueue(sender, 1, T0);
    const call = send(sender, 0);
    sender.markUnreachable("deadline", at(200), 0);
    expect([sender.isInFlight(T0), nextStep(sender, 0).kind]).toEqual([false, "wait"]);
    receiveReply(sender, call, 300, { credit: 4 });
    // The grant for the abandoned request is returned.
    expect([sender.cause, lease.getLeased(at(300))]).toEqual([undefined, 2]);
    lease.spend(1, at(300));
    receiveReply(sender, call, 301, { credit: 4 });
    expect(lease.getLeased(at(301))).toBe(1);
  });

  it("ignores the reply to a lease request once a newer one has been sent", () => {
    const { sender, lease } = createClient();
    enqueue(sender, 1, T0);
    const old = send(sender, 0);
    sender.markUnreachable("deadline", at(200), 0);
    const probe = send(sender, 400);
    const before = lease.getLeased(at(400));
    receiveReply(sender, old, 401, { credit: 6 });
    expect([sender.cause, lease.getLeased(at(401))]).toEqual(["deadline", before]);
    receiveReply(sender, probe, 402, { credit: 6 });
    expect([sender.cause, lease.getLeased(at(402))]).toEqual([undefined, 5]);
  });

  it("sends at most WANT_MAX costs per lease request, and the rest in the next one", () => {
    const sender = createSender();
    for (let n = 0; n < WANT_MAX + 3; n += 1) {
      enqueue(sender, 1, T0);
    }
    const call = send(sender, 0);
    expect(call.request.want.length).toBe(WANT_MAX);
    receiveReply(sender, call, 1);
    expect(send(sender, 1).request.want).toEqual([1, 1, 1]);
  });

  it("lets at most WAITERS_MAX requests wait, including those in the lease request in flight", () => {
    const sender = createSender();
    for (let n = 0; n < WAITERS_MAX; n += 1) {
      enqueue(sender, 1, T0);
    }
    expect(sender.enqueue(1, T0)).toBe("no-room");
    const call = send(sender, 0);
    expect(sender.enqueue(1, T0)).toBe("no-room");
    receiveReply(sender, call, 1);
    expect(sender.enqueue(1, at(1))).toMatchObject({ state: "waiting" });
  });

  it("empties a full queue once the contexts of all its requests have ended", () => {
    const sender = createSender();
    for (let n = 0; n < WAITERS_MAX; n += 1) {
      enqueue(sender, 1, T0);
    }
    send(sender, 0);
    enqueue(sender, 1, at(60_000));
    expect([sender.waiting, sender.isNeeded(at(60_000))]).toEqual([1, true]);
  });

  it("measures a request's deadline from its arrival, and from its lease request once that is sent", () => {
    const sender = createSender();
    const waiter = enqueue(sender, 1, T0);
    expect(sender.getDeadlineAt(waiter)).toBe(at(200));
    send(sender, 150);
    expect(sender.getDeadlineAt(waiter)).toBe(at(350));
  });

  it("sends costs that the owner asked it to retry before newer ones", () => {
    const sender = createSender();
    const [first, second] = [enqueue(sender, 1, T0), enqueue(sender, 2, T0)];
    const call = send(sender, 0);
    enqueue(sender, 3, at(1));
    receiveReply(sender, call, 10, { credit: 2, retryMs: [NONE] });
    expect([first.state, second.state]).toEqual(["granted", "waiting"]);
    expect(send(sender, 10).request.want).toEqual([2, 3]);
  });

  it("neither sends nor queues during the backoff after an overload, and then sends one probe", () => {
    const sender = createSender();
    sender.markUnreachable("overloaded", T0, 0);
    expect(sender.enqueue(1, at(124))).toBe("overloaded");
    expect(nextStep(sender, 124)).toEqual({ kind: "wait", until: at(125) });
    const probe = send(sender, 125);
    expect(probe.request).toMatchObject({ seq: 1, want: [] });
    sender.onAttemptEnd(probe, { kind: "overloaded" }, at(125), 0);
    expect(sender.getNextActionAt(at(125))).toBe(at(375));
  });

  it("resets its backoff after a reply", () => {
    const sender = createSender();
    for (let n = 0; n < 6; n += 1) {
      sender.markUnreachable("overloaded", T0, 0);
    }
    expect(sender.getNextActionAt(T0)).toBeGreaterThan(at(PROBE_MIN));
    receiveReply(sender, sender.startCall(T0), 0);
    sender.markUnreachable("overloaded", T0, 0);
    expect(sender.getNextActionAt(T0)).toBe(at(125));
  });

  it("probes an unreachable owner at least every two seconds, however long the outage lasts", () => {
    const sender = createSender();
    for (let n = 0; n < 2_000; n += 1) {
      sender.markUnreachable("unreachable", T0, 0.999_999);
    }
    expect(sender.getNextActionAt(T0)).toBe(at(PROBE_UNREACHABLE_MAX));
  });
});

describe("the deadline for an owner's reply", () => {
  it("auto: is 2 × the smoothed round trip + 160 ms, between 260 ms and 1 s, and 2 s before the first reply", () => {
    expect(createSender(AUTO).deadline).toBe(2_000);
    expect(createMeasuredSender(AUTO, 5).deadline).toBe(DEADLINE_AUTO_MIN);
    expect(createMeasuredSender(AUTO, 150).deadline).toBe(460);
    expect(createMeasuredSender(AUTO, 150, 310).deadline).toBe(500);
    expect(createMeasuredSender(AUTO, 900).deadline).toBe(DEADLINE_AUTO_MAX);
    expect(createMeasuredSender({}, 900).deadline).toBe(200);
  });

  it("auto: is 1 s again after a pause in which the owner may have left memory", () => {
    const getDeadlineAfter = (pauseMs: number): number => {
      const sender = createMeasuredSender(AUTO, 5);
      const waiter = enqueue(sender, 1, at(pauseMs));
      sender.startCall(at(pauseMs));
      return sender.getDeadlineAt(waiter) - at(pauseMs);
    };
    expect([2_000, 10_000].map(getDeadlineAfter)).toEqual([DEADLINE_AUTO_MIN, DEADLINE_AUTO_MAX]);
  });

  it("clamps a measured round trip between 0 and DEADLINE_AUTO_MAX", () => {
    const deadlineAfter = (ms: number) => createMeasuredSender(AUTO, 150, ms).deadline;
    expect(deadlineAfter(60_000)).toBe(deadlineAfter(DEADLINE_AUTO_MAX));
    expect(deadlineAfter(-2_000)).toBe(deadlineAfter(0));
  });

  it("includes the owner's time to revoke leases, which is at most the deadline minus the round trip", () => {
    const sender = createMeasuredSender(AUTO, 160);
    enqueue(sender, 1, T0);
    const { request, giveUpAt } = send(sender, 0);
    expect(giveUpAt).toBe(at(sender.deadline));
    expect(request.patienceMs + 160).toBeLessThan(sender.deadline);
    expect(request.patienceMs).toBeGreaterThan(160);
  });

  it("postpones the retry if the owner was given time to revoke leases", () => {
    const sender = createMeasuredSender(AUTO, 160);
    sender.startCall(T0);
    expect(sender.getNextActionAt(T0)).toBe(at(480 / 2));
    receiveReply(sender, sender.startCall(T0), 160);
    enqueue(sender, 1, T0);
    const { request } = send(sender, 0);
    expect(sender.getNextActionAt(at(20))).toBe(at((480 + request.patienceMs) / 2));
  });

  it("gives a shared owner no time to revoke leases, because that would delay other clients", () => {
    const sender = createMeasuredSender({ ...AUTO, owners: 4 }, 160);
    enqueue(sender, 1, T0);
    expect(send(sender, 0).request.patienceMs).toBe(0);
  });

  it("does not grow when the owner uses its time to revoke leases, but shrinks after a faster reply", () => {
    const deadlineAfter = (tookMs: number) => {
      const sender = createMeasuredSender(AUTO, 160);
      enqueue(sender, 1, T0);
      receiveReply(sender, send(sender, 0), tookMs);
      return sender.deadline;
    };
    expect([deadlineAfter(400), deadlineAfter(160)]).toEqual([480, 480]);
    expect(deadlineAfter(80)).toBe(2 * (160 - 80 / 8) + 160);
  });

  it("is measured again after a lost lease request, because the latency may have grown", () => {
    const sender = createMeasuredSender(AUTO, 160);
    sender.markUnreachable("deadline", at(480), 0);
    expect(sender.deadline).toBe(DEADLINE_AUTO_MAX);
    receiveReply(sender, sender.startCall(T0), 400);
    expect(sender.deadline).toBe(960);
  });
});

describe("a lease request", () => {
  /** Returns a sender at which a request waits, one second after the client's first request. */
  const createWaitingSender = (): { sender: LeaseSender; waiter: Waiter; call: SentLeaseRequest } => {
    const sender = createSender();
    const waiter = enqueue(sender, 2, at(1_000));
    return { sender, waiter, call: send(sender, 1_000) };
  };

  it("contains the client, the waiting costs, and the usage with its ages", () => {
    const { request } = createWaitingSender().call;
    expect(request).toMatchObject({ key: KEY, label: "ip=203.0.113.*", pop: "P0", want: [2], spent: 1 });
    expect(request.recent).toEqual([{ agoMs: 1_000, cost: 1 }]);
  });

  it("updates the ages of its usage when it is sent late or retried", () => {
    const { call } = createWaitingSender();
    expect(getLeaseRequestAt(call, at(1_000))).toEqual(call.request);
    expect(getLeaseRequestAt(call, at(1_300))).toEqual({
      ...call.request,
      recent: [{ agoMs: 1_300, cost: 1 }],
    });
    // The ages do not decrease if the clock moves backwards.
    expect(getLeaseRequestAt(call, at(900))).toEqual(call.request);
  });

  it("is retried once: after half its deadline, or as soon as it fails", () => {
    const unanswered = createWaitingSender();
    expect(nextStep(unanswered.sender, 1_099)).toEqual({ kind: "wait", until: at(1_100) });
    expect(send(unanswered.sender, 1_100)).toBe(unanswered.call);
    expect(nextStep(unanswered.sender, 1_199)).toEqual({ kind: "wait", until: at(1_200) });
    nextStep(unanswered.sender, 1_200);
    expect([unanswered.waiter.state, unanswered.sender.cause]).toEqual(["failed", "deadline"]);
    const failing = createWaitingSender();
    failing.sender.onAttemptEnd(failing.call, { kind: "failed" }, at(1_000), 0);
    expect(send(failing.sender, 1_001)).toBe(failing.call);
    failing.sender.onAttemptEnd(failing.call, { kind: "failed", error: "gone" }, at(1_002), 0);
    expect([failing.waiter.state, failing.sender.cause]).toEqual(["failed", "unreachable"]);
    expect(failing.sender.error).toBe("gone");
  });

  it("is not retried if the owner is overloaded", () => {
    const { sender, waiter, call } = createWaitingSender();
    sender.onAttemptEnd(call, { kind: "overloaded" }, at(1_001), 0);
    expect([waiter.state, sender.cause]).toEqual(["failed", "overloaded"]);
  });
});

describe("a report without waiting requests", () => {
  const claim = { key: KEY, ruleVersion: ruleWith().ruleId, epoch: 1, claimedMs: MINUTE, recall: [] };
  /** Returns a sender whose report is due 25 ms after T0. */
  const createReportingSender = (): LeaseSender => {
    const { clients } = new ManualWorld().node(0);
    const { hi, lo } = parseTag(KEY);
    clients.table.add(clients.table.findOrCreate(0, hi, lo, T0), 1, T0);
    const client = applyAnnouncement(clients, { ...claim, version: 1 }, T0, 0.5);
    if (client === undefined) {
      throw new Error("expected a client with a report");
    }
    return client.sender;
  };

  it("is due at the earliest requested time, and is included in the next lease request", () => {
    const lease = new LeaseState(new LocalLimits(ruleWith()));
    lease.spend(1, T0);
    for (const [version, ms] of [40, 20, 30].entries()) {
      lease.onAnnouncement({ ...claim, version }, false, durationMs(ms), T0);
    }
    expect(lease.getReportDueAt(T0)).toBe(at(20));
    expect(lease.startLeaseRequest([1], at(5))).toMatchObject({ spent: 1 });
    expect(lease.getReportDueAt(at(5))).toBe(NEVER);
  });

  it("has one context that waits for it, and another takes over after WATCHER_TIMEOUT", () => {
    const sender = createReportingSender();
    expect(nextStep(sender, 0)).toEqual({ kind: "wait", until: at(25) });
    expect([sender.isNeeded(at(1)), nextStep(sender, 1, { since: at(1) }).kind]).toEqual([false, "done"]);
    expect(nextStep(sender, 2)).toEqual({ kind: "wait", until: at(25) });
    sender.markUnreachable("overloaded", at(3), 0.999);
    expect([25 + WATCHER_TIMEOUT - 1, 25 + WATCHER_TIMEOUT].map((ms) => sender.isNeeded(at(ms)))).toEqual([
      false,
      true,
    ]);
  });

  it("needs another context if it becomes due earlier, or after the first context's lifetime", () => {
    const sender = createReportingSender();
    const old = { since: at(26 - CONTEXT_MAX) };
    expect([nextStep(sender, 0, old), sender.isNeeded(T0)]).toEqual([{ kind: "wait", until: at(25) }, false]);
    // The next probe is due after that context has ended.
    sender.markUnreachable("unreachable", T0, 0);
    expect([nextStep(sender, 0), sender.isNeeded(T0)]).toEqual([{ kind: "wait", until: at(125) }, false]);
    receiveReply(sender, sender.startCall(T0), 1);
    enqueue(sender, 1, at(1));
    expect(sender.isNeeded(at(1))).toBe(true);
  });

  it("is sent after a reply that ends an outage, even if the context has run out of time", () => {
    const { sender, lease } = createClient({ threshold: 1 });
    const probe = sender.startCall(at(CONTEXT_MAX));
    sender.markUnreachable("deadline", at(CONTEXT_MAX + 200), 0);
    // `on_failure` allows a request in a context that ends at once.
    lease.spend(1, at(CONTEXT_MAX + 250));
    receiveReply(sender, probe, CONTEXT_MAX + 300);
    const report = send(sender, CONTEXT_MAX + 300);
    expect(report.request).toMatchObject({ spent: 2, want: [] });
    // The context sends only this one report.
    lease.spend(1, at(CONTEXT_MAX + 310));
    receiveReply(sender, report, CONTEXT_MAX + 320);
    expect(sender.isNeeded(at(CONTEXT_MAX + 320))).toBe(true);
    expect(nextStep(sender, CONTEXT_MAX + 320).kind).toBe("done");
  });

  it("is left to a later request if it is due after CONTEXT_MAX", () => {
    const hour = durationMs(3_600_000);
    const world = new ManualWorld({
      rules: createRules({
        limit: 16,
        threshold: 1,
        window: hour,
        lease: "auto",
        algorithm: "sliding-window",
      }),
    });
    for (let times = 0; times < 17; times += 1) {
      world.request(0);
      world.pass(1_000);
    }
    expect(getOutcome(world.request(0))).toBe("denied (blocked)");
    const [client] = world.node(0).known;
    if (client === undefined) {
      throw new Error("the isolate has no client");
    }
    // Quota is freed when the first request leaves the window.
    const due = client.sender.getNextActionAt(world.now);
    expect(due).toBeGreaterThan(world.now + CONTEXT_MAX);
    expect(client.sender.isNeeded(world.now)).toBe(false);
    expect(client.sender.isNeeded(epochMs(due - 1_000))).toBe(true);
  });
});

it("a request whose owner keeps asking for a retry is decided by on_failure after WAIT_MAX", () => {
  const world = new ManualWorld({ rules: [ruleWith({ threshold: 1, onFailure: "local" })] });
  const request = world.request(0);
  while (request.decision === undefined) {
    world.deliver(world.takeMessage("lease-request"));
    const message = world.takeMessage("reply");
    if (message.reply.kind === "granted") {
      world.deliver({ ...message, reply: { ...message.reply, credit: 0, retryMs: [NONE] } });
    }
    world.network = world.network.filter(({ kind }) => kind === "lease-request");
    world.tick(150);
  }
  expect(getOutcome(request)).toBe("degraded");
  expect(world.now - T0).toBeGreaterThanOrEqual(WAIT_MAX);
  expect(world.now - T0).toBeLessThan(WAIT_MAX + 200);
});

it("an isolate returns a revoked lease without waiting for the reply to its report in flight", () => {
  const world = new ManualWorld({ nodes: 2, rules: [ruleWith({ limit: 20, threshold: 1, lease: "auto" })] });
  world.requestAndDeliver(0);
  let spent = 1;
  // Much of the lease is spent, so a report is sent. It is delayed.
  for (; world.network.length === 0; spent += 1) {
    world.request(0);
  }
  expect(world.takeMessage("lease-request").leaseRequest.want).toEqual([]);
  const elsewhere = world.requestAndDeliver(1, { cost: 20 - spent });
  expect(isAdmitted(elsewhere)).toBe(true);
});

describe("a block in a reply", () => {
  it.each([
    ["is trusted by a connected isolate", true, [], true],
    ["is trusted after a rejection, because the isolate then connects", false, [1], true],
    ["is not trusted by an isolate that stays disconnected, which would miss its end", false, [], false],
  ])("%s", (_, isConnected, costs, isTrusted) => {
    const { sender, lease } = createClient({}, isConnected);
    for (const cost of costs) {
      enqueue(sender, cost, T0);
    }
    const call = sender.startCall(T0);
    const retryMs = costs.map(() => MINUTE);
    receiveReply(sender, call, 10, { credit: call.request.spent, retryMs, barredMs: MINUTE, fullMs: MINUTE });
    expect(lease.check(1, 0, at(5_000))).toBe(isTrusted ? "denied" : "needs-owner");
  });
});
