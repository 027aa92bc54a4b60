/** Asks isolates what they have spent, before a command that depends on the complete count. */

import { sleep } from "../../platform/timer.ts";
import { getAccountName } from "../../shared/owner/accounts.ts";
import { listSilentHolders, type SurveyFindings } from "../../shared/owner/commands/inspection.ts";
import { isInspection } from "../../shared/owner/commands/table.ts";
import { getCommandName } from "../../shared/protocol/command-table.ts";
import type { Command } from "../../shared/protocol/commands.ts";
import { type Announcement, type LeaseRequest, REVOKE_TIMEOUT } from "../../shared/protocol/messages.ts";
import { type DurationMs, durationMs, epochMs } from "../../shared/time.ts";
import type { Announcer } from "../announcer.ts";
import { Batcher } from "../batcher.ts";

import type { AccountRef, OwnerStore } from "./owner-store.ts";

/**
 * Before an account is shown or reset, a survey asks isolates what they have spent from their local
 * allowance. This is how long the owner waits for their reports. The survey passes through hubs, and messages
 * may travel around the world. At most one survey starts per SURVEY_MIN_INTERVAL.
 */
export const SURVEY_TIMEOUT: DurationMs = durationMs(400);
const SURVEY_MIN_INTERVAL: DurationMs = durationMs(100);

export class Surveys {
  /** Batches the clients for the next survey. */
  readonly #batcher = new Batcher<AccountRef>((clients) => this.#survey(clients), SURVEY_MIN_INTERVAL);
  /** For each running inspection: the latest passive report of each isolate, and the account's name. */
  readonly #inspections = new Map<Map<string, LeaseRequest>, string>();
  readonly #ctx: DurableObjectState;
  readonly #announcer: Announcer;
  readonly #store: OwnerStore;

  constructor(ctx: DurableObjectState, announcer: Announcer, store: OwnerStore) {
    this.#ctx = ctx;
    this.#announcer = announcer;
    this.#store = store;
  }

  /** Passes an isolate's report to the running inspections of its account. */
  onPassiveReport(report: LeaseRequest): void {
    for (const [reports, name] of this.#inspections) {
      if (name === getAccountName(report)) {
        reports.set(report.source, report);
      }
    }
  }

  /** Surveys a command's client. Returns what the reply must show beyond the account's own state, if anything. */
  async surveyClient(command: Command): Promise<SurveyFindings | undefined> {
    const { action } = command;
    const [name, commandName] = [getAccountName(command), getCommandName(action)];
    const askedAt = epochMs(Date.now());
    const listSilent = (): string[] => {
      if (commandName !== "peek" && commandName !== "inspect") {
        return [];
      }
      this.#store.load([command]);
      return listSilentHolders(this.#store.accounts.get(name), askedAt);
    };

    const reports = new Map<string, LeaseRequest>();
    if (isInspection(action)) {
      this.#inspections.set(reports, name);
    }
    await this.#batcher.add([command]).finally(() => this.#inspections.delete(reports));

    // Wait longer if an isolate that holds a lease has not reported. It gets as much time to respond as when a request
    // needs its lease.
    if (listSilent().length > 0) {
      await sleep(REVOKE_TIMEOUT - SURVEY_TIMEOUT);
    }
    const silent = listSilent();
    return reports.size + silent.length > 0 ? { reports: [...reports.values()], silent } : undefined;
  }

  /** Asks isolates what they have spent from their local allowance, and waits SURVEY_TIMEOUT for their reports. */
  async #survey(clients: readonly AccountRef[]): Promise<void> {
    this.#ctx.waitUntil(this.announce(clients));
    await sleep(SURVEY_TIMEOUT);
  }

  /** Announces a survey for each client, which states its whole account. Resolves to false if a hub missed them. */
  announce(clients: readonly AccountRef[]): Promise<boolean> {
    this.#store.load(clients);
    const now = epochMs(Date.now());

    // The last survey of a client is sent. An ordinary survey also serves an inspection, but a passive one
    // serves nothing else.
    const ordered = clients.toSorted(
      (a, b) => Number(isInspection(b.action)) - Number(isInspection(a.action)),
    );
    const uniqueClients = new Map(ordered.map((client) => [getAccountName(client), client]));

    const { accounts } = this.#store;
    const surveys = Array.from(uniqueClients, ([name, client]): Announcement => {
      const survey = accounts.buildSurvey(client, now);
      const recall = new Set([...survey.recall, ...listSilentHolders(accounts.get(name), now)]);
      return { ...survey, recall: [...recall] };
    });
    return this.#announcer.announce(surveys);
  }

  /** Surveys every account in memory. */
  surveyAll(): Promise<void> {
    return this.#batcher.add(
      this.#store.accounts.listCounting().map(({ policy, key }) => ({ rule: policy, key })),
    );
  }
}
