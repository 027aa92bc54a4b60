/**
 * Runs every Worker that a test starts under production's rules, and fails the test if one of them is violated. Vitest loads this file
 * before each test file of the `cluster` project.
 */
import { afterAll, afterEach, expect } from "vitest";
import { takeViolations, VIOLATIONS_FILE } from "./violations.ts";

process.env.PRODUCTION_RULES = VIOLATIONS_FILE;

const requireNoViolations = (): void => {
  expect(takeViolations(), "violations of production's rules").toEqual([]);
};
afterEach(requireNoViolations);
afterAll(requireNoViolations);
