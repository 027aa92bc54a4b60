/** The base of the checkers of a limit world. */
import type { Report } from "../../checks/checker.ts";
import { Observer } from "../../observer.ts";
import type { History } from "../history.ts";
import type { Entry, Ledger } from "../ledger.ts";

export abstract class LimitChecker extends Observer {
  abstract readonly name: string;
  protected readonly history: History;
  readonly #report: Report;

  constructor(history: History, report: Report) {
    super();
    this.history = history;
    this.#report = report;
  }

  protected fail(text: string): void {
    this.#report(this.name, text);
  }
}

export const describeEntry = ({ client }: Ledger, { cost, isolate, limit, rule }: Entry): string =>
  `a cost of ${cost} for ${client} at ${isolate.name} (limit ${limit}, plan ${rule.plan?.name ?? "none"}: ${rule.limit})`;
