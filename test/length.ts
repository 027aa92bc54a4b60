/** True if `TEST_LENGTH=full` is set, as in CI. Otherwise slow tests are left out, and property tests run fewer cases. */
export const isFull = process.env.TEST_LENGTH === "full";

/** Returns how many of `all` cases to run: all of them in a full run, and otherwise a tenth. */
export const cases = (all: number): number => (isFull ? all : Math.ceil(all / 10));

/** `npm test` leaves out these files, and CI runs them. */
export const CI_FILES = [
  // These load earlier releases from the Git history.
  "test/{unit,virtual}/**/*-releases.{test,*.test}.ts",
  // Tests of the tools that measure and check the limiter.
  "test/unit/loadtest/**",
  // The simulator's stored worlds.
  "test/unit/shared/scenarios/regression-seeds.test.ts",
  // These take several CPU seconds each, for whole projects, large logs or days of traffic.
  "test/unit/cli/check/applied-rules.test.ts",
  "test/unit/cli/check/cost.benchmark.test.ts",
  "test/unit/cli/{convert,ids,probe}/command.test.ts",
  "test/unit/cli/init/command.*.test.ts",
  "test/unit/cli/source/rules-in-code.test.ts",
  "test/unit/cli/traffic/logs/read.test.ts",
  "test/unit/cli/traffic/propose/{proposer,suspicion}.test.ts",
  "test/unit/plugins/metrics/hub-history.test.ts",
  "test/unit/plugins/usage/collector.test.ts",
  "test/unit/shared/scenarios/{client-flood,owner-load}.test.ts",
];

/** Only the release check, `.ci/before-release`, runs these files. */
export const RELEASE_FILES = [
  "test/unit/mutants/mutants.test.ts",
  "test/unit/loadtest/model-checker/explore.test.ts",
  "test/package/install-from-git.test.ts",
  "test/package/package-managers.test.ts",
];
