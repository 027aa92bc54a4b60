/** Without timings from an earlier run, Vitest starts the largest files first. A small but slow file then runs alone at the end. */
import { BaseSequencer, type TestSpecification } from "vitest/node";

const SMALL_AND_SLOW = /\/virtual\/(plain-object|timer-quota|credit-conservation|hot-key)[^/]*$/;

export class SlowFirstSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    // A project's files stay together, because they share a process.
    const projects = [...new Set(sorted.map(({ project }) => project))];
    const getRank = ({ project, moduleId }: TestSpecification): number =>
      2 * projects.indexOf(project) + (SMALL_AND_SLOW.test(moduleId) ? 0 : 1);
    return sorted.toSorted((a, b) => getRank(a) - getRank(b));
  }
}
