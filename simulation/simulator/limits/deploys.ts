/** Deploys the versions of a limit world. A deploy evicts isolates, and their successors get the new rules. */
import { drawBelow, type Random } from "../../tools/random.ts";
import type { FaultInjector } from "../fault-injector.ts";
import type { Isolate } from "../isolate.ts";
import type { World } from "../world.ts";
import type { LimitPlan, Version } from "./plan.ts";

/** A gradual deploy replaces the isolates within this time. */
const GRADUAL_MS = 6_000;
/** A rollback follows its deploy within this time. */
const ROLLBACK_MS = 4_000;

export function scheduleDeploys(
  world: World,
  plan: LimitPlan,
  injector: FaultInjector,
  from: number,
  random: Random,
): void {
  const { scheduler, tally } = world;
  let [live] = plan.versions;
  // All versions have the same id, so one hasher serves them all.
  world.chooseDeployment = () => ({
    rules: live.rules,
    hashers: live.rules.flatMap(() => world.hashers.slice(0, 1)),
  });

  const replace = (isolate: Isolate): void => {
    if (!isolate.alive || isolate.clients.rules === live.rules) {
      return;
    }
    world.evict(isolate);
    const { name } = injector.createIsolate(isolate.place);
    world.observer.note(
      () => `${name} replaces ${isolate.name}, with version ${plan.versions.indexOf(live)}`,
    );
  };

  const deploy = (version: Version): void => {
    live = version;
    const isGradual = random() < 0.6;
    if (isGradual) {
      tally.features.gradual += 1;
    }
    world.observer.note(
      () => `version ${plan.versions.indexOf(version)} is deployed: ${JSON.stringify(version.definition)}`,
    );
    for (const isolate of world.isolates) {
      scheduler.after(isGradual ? random() * GRADUAL_MS : 0, () => replace(isolate));
    }
    // A single isolate would never run beside another version.
    if (isGradual) {
      injector.createIsolate(drawBelow(random, plan.places.length));
    }
  };

  const later = plan.versions.slice(1);
  for (const [index, version] of later.entries()) {
    scheduler.at(from + ((index + random()) / later.length) * plan.lengthMs, () => {
      const previous = live;
      for (const feature of ["deploy", ...version.edits] as const) {
        tally.features[feature] += 1;
      }
      deploy(version);
      if (random() >= 0.4) {
        return;
      }
      scheduler.after(random() * ROLLBACK_MS, () => {
        tally.features.rollback += 1;
        deploy(previous);
      });
    });
  }
}
