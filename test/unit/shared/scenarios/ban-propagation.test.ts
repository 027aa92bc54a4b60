/** A manual ban applies at every POP, even while hub connections are renewed and after hubs restart. */

import { describe, expect, it } from "vitest";
import { epochMs } from "../../../../shared/time.ts";
import type { Isolate } from "../../../../simulation/simulator/isolate.ts";
import { World } from "../../../../simulation/simulator/world.ts";
import { seededRandom } from "../../../../simulation/tools/random.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { isFull } from "../../../length.ts";
import { getPlace } from "../../support/get-place.ts";

const HOUR_MS = 3_600_000;
/** 200 clients take a minute, in which each hub connection is renewed twice. */
const CLIENTS = isFull ? 1_000 : 200;
const ELSEWHERE = ["NRT", "ORD", "SYD", "CDG"];

/** Creates a world in which an operator in London bans clients. */
function createWorld(wire: "bytes" | "values") {
  const world = new World({
    rules: readRules([{ name: "login", limit: 20, window: "1m" }]),
    places: ["LHR", ...ELSEWHERE].map(getPlace),
    random: seededRandom(1),
    wire,
  });
  const sendCommand = (client: string, kind: "block" | "unblock"): void => {
    const until = epochMs(world.scheduler.now + HOUR_MS);
    world.command(0, 0, client, kind === "block" ? { kind, until } : { kind }, () => {});
  };
  return { world, say: sendCommand };
}

const isAdmitted = (isolate: Isolate, client: string): boolean | undefined => {
  let admitted: boolean | undefined;
  isolate.request({ client, cost: 1, rules: [0] }, ({ decision }) => {
    admitted = decision?.admitted;
  });
  return admitted;
};

describe.each(["bytes", "values"] as const)("with messages sent as %s", (wire) => {
  it("every ban of a series 0.3 s apart applies at another POP 0.4 s later", () => {
    const { world, say: sendCommand } = createWorld(wire);
    const isolates = ELSEWHERE.map((_, place) => world.createIsolate(place + 1));
    const begin = world.scheduler.now + 5_000;
    const end = begin + 300 * CLIENTS;
    // Each isolate gets a request from another client twice per second.
    for (const [number, isolate] of isolates.entries()) {
      for (let at = world.scheduler.now + 100 * number; at < end; at += 500) {
        world.scheduler.at(at, () => isAdmitted(isolate, `other ${at}`));
      }
    }
    const admitted: (boolean | undefined)[] = [];
    for (let number = 0; number < CLIENTS; number += 1) {
      const at = begin + 300 * number;
      world.scheduler.at(at, () => sendCommand(`client ${number}`, "block"));
      const isolate = isolates[number % isolates.length] as Isolate;
      world.scheduler.at(at + 400, () => admitted.push(isAdmitted(isolate, `client ${number}`)));
    }
    world.runUntil(end + 1_000);
    expect(admitted).toEqual(Array(CLIENTS).fill(false));
  });

  it.each(["sleep", "die"] as const)(
    "a new isolate learns of bans from before its hub lost its memory (%s)",
    (how) => {
      const { world, say: sendCommand } = createWorld(wire);
      for (const client of ["blocked", "unbanned"]) {
        sendCommand(client, "block");
      }
      world.runUntil(world.scheduler.now + 1_000);
      sendCommand("unbanned", "unblock");
      world.runUntil(world.scheduler.now + 1_000);
      for (const hub of world.hubs) {
        hub[how]();
      }
      const isolate = world.createIsolate(1);
      isolate.listen();
      world.runUntil(world.scheduler.now + 1_000);
      expect(isAdmitted(isolate, "unbanned")).toBe(true);
      // The isolate has only the banned client's tag, so the owner rejects the first request.
      const request = isolate.request({ client: "blocked", cost: 1, rules: [0] }, () => {});
      world.runUntil(world.scheduler.now + 1_000);
      expect([request.decision?.admitted, isAdmitted(isolate, "blocked")]).toEqual([false, false]);
    },
  );
});
