/** Applies one fault to the members of a cluster, and ends it again. */
import { HEALTHY, type Link, type LinkState } from "./link.ts";
import type { Member, Program } from "./member.ts";
import type { Fault, FaultKind } from "./plan.ts";

export interface Injection {
  readonly fault: Fault;
  readonly members: readonly Member[];
  /** The program that an upgrade installs. */
  readonly current: Program;
  readonly wait: (ms: number) => Promise<void>;
}

async function impair(
  { fault, members, wait }: Injection,
  getLink: (member: Member) => Link | undefined,
  state: LinkState,
): Promise<void> {
  for (const member of members) {
    getLink(member)?.set(state);
  }
  await wait(fault.durationMs);
  for (const member of members) {
    getLink(member)?.set(HEALTHY);
  }
}

async function restartInTurn({ members, current }: Injection): Promise<void> {
  for (const member of members) {
    await member.terminate("SIGTERM");
    member.program = current;
    await member.ensureRunning();
  }
}

const getPeerLink = (member: Member): Link | undefined => member.peerLink;
const getBucketLink = (member: Member): Link | undefined => member.bucketLink;

/** A peer link carries the calls that others make to its member. Cutting one is a partition in one direction. */
export const INJECTORS: Readonly<Record<FaultKind, (injection: Injection) => Promise<void>>> = {
  async kill({ fault, members, wait }) {
    await Promise.all(members.map((member) => member.terminate("SIGKILL")));
    await wait(fault.durationMs);
  },
  async pause({ fault, members, wait }) {
    for (const member of members) {
      member.signal("SIGSTOP");
    }
    await wait(fault.durationMs);
    for (const member of members) {
      member.signal("SIGCONT");
    }
  },
  "rolling-restart": restartInTurn,
  upgrade: restartInTurn,
  "peer-delay": (injection) =>
    impair(injection, getPeerLink, { kind: "up", delayMs: injection.fault.delayMs }),
  "bucket-delay": (injection) =>
    impair(injection, getBucketLink, { kind: "up", delayMs: injection.fault.delayMs }),
  "peer-partition": (injection) => impair(injection, getPeerLink, { kind: injection.fault.partition }),
  "bucket-partition": (injection) => impair(injection, getBucketLink, { kind: injection.fault.partition }),
};
