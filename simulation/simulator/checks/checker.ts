/** The base of the main world's checkers. It gives them the ground truth, and a way to report a violation. */

import { Observer } from "../observer.ts";
import type { Request } from "../request.ts";
import type { GroundTruth } from "./ground-truth.ts";

export interface Violation {
  readonly checker: string;
  readonly text: string;
  /** Virtual time since the start, ms. */
  readonly atMs: number;
  /** Set if the violation is in the seed's limit, billing or period world: the value of `--limits` that runs it. */
  readonly limits?: "only" | "billing" | "credits" | "periods";
}

export type Report = (checker: string, text: string) => void;

export abstract class Checker extends Observer {
  abstract readonly name: string;
  protected readonly truth: GroundTruth;
  readonly #report: Report;

  constructor(truth: GroundTruth, report: Report) {
    super();
    this.truth = truth;
    this.#report = report;
  }

  protected fail(text: string): void {
    this.#report(this.name, text);
  }

  /** Called once, after all faults have ended and all messages have been delivered. */
  afterRecovery(): void {}

  /** Called once, after so long without requests that owners must have deleted all state. */
  afterIdle(): void {}

  /** Called once after that, with the requests of the returning clients. */
  afterReturn(_requests: readonly Request[]): void {}
}
