/** The order of files in a run. Vitest takes one project after the other, by their names, and in each the largest file first. */
import { basename } from "node:path";
import { BaseSequencer, type TestSpecification } from "vitest/node";

/** These wait for 10 s or more, and work little. As the last of their project they wait while the next one uses the processor. */
const WAITING = ["releases", "scenarios", "accuracy", "near-and-over", "live", "failures"];

const isWaiting = ({ project, moduleId }: TestSpecification): boolean =>
  project.name === "cluster" && WAITING.includes(basename(moduleId, ".test.ts"));

export class WaitingLast extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const end = 1 + sorted.findLastIndex(({ project }) => project.name === "cluster");
    const before = sorted.slice(0, end);
    return [...before.filter((file) => !isWaiting(file)), ...before.filter(isWaiting), ...sorted.slice(end)];
  }
}
