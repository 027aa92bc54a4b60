/** Ports for commands that take the first of a row. */
import { randomInt } from "node:crypto";
import { requireFree } from "../loadtest/cluster/ports.ts";

/** The first of so many free ports. They lie below those that clusters choose, and those that the system gives out. */
export async function freeInRow(count: number): Promise<number> {
  const first = randomInt(10_000, 20_000 - count);
  const ports = Array.from({ length: count }, (_, at) => ({ port: first + at, use: "a test" }));
  return requireFree(ports).then(
    () => first,
    () => freeInRow(count),
  );
}
