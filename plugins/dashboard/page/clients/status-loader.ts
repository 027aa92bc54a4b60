/**
 * Reads the status of the clients on the screen from their owners. It reads a client once, and again only if the stream shows
 * a change. A status that is outdated and cannot be read again is deleted, so that the stream's estimate applies.
 */
import { isRejecting } from "../../../../shared/client-status.ts";
import { listRejectionHints, mergeHints } from "../../../api/logic/client-changes.ts";
import { ReadBudget } from "../../../api/logic/read-budget.ts";
import {
  STATUS_CLIENTS_MAX,
  type StatusQuery,
  type StatusRequest,
  type StatusResult,
} from "../../../api/logic/status-query.ts";
import { hasReadableKey, toApiClient } from "../admin.ts";
import type { Model } from "../model.ts";
import type { KnownStatus, State } from "../stream/state.ts";
import type { Reports } from "./client-views.ts";
import { listDenialPeriods } from "./denial-history.ts";
import { getClientId, getSelectedStatus, REJECTION_GRACE_MS } from "./known-status.ts";
import type { SelectedClient } from "./selected-client.ts";

/** One unit is about one request to a Durable Object. A day's refill is 4 % of what the Free plan allows. */
const BUDGET_UNITS = 2_000;
const UNIT_REFILL_MS = 20_000;
/** An exact count calls all nine hubs. A request also counts against the Worker's own allowance. */
const EXACT_UNITS = 10;
const REQUEST_UNITS = 3;

/** The wait after a failed read. */
const RETRY_MS = 30_000;
/** The maximum number of statuses that are kept, including those of clients that have left the screen. */
const STATUSES_MAX = 1_000;

export interface StatusLoaderOptions {
  readonly state: State;
  query(request: StatusRequest): Promise<StatusResult>;
  now(): number;
  onUpdate(): void;
}

interface DueRead extends Reports {
  readonly client: SelectedClient;
  readonly exact: boolean;
  readonly isUrgent: boolean;
}

/** Returns the hints for a client's bans from its last rejection, which may be older than what the stream reports. */
export function listHistoryHints(
  state: State,
  { hash }: SelectedClient,
  now: number,
): NonNullable<StatusQuery["bans"]> {
  const [period] = listDenialPeriods(state, new Set([hash]));
  return mergeHints(period === undefined ? [] : listRejectionHints(period, now));
}

export class StatusLoader {
  readonly #options: StatusLoaderOptions;
  readonly #budget = new ReadBudget(BUDGET_UNITS, UNIT_REFILL_MS);
  /** When each client's read has failed. */
  readonly #failedAt = new Map<string, number>();
  #isLoading = false;

  constructor(options: StatusLoaderOptions) {
    this.#options = options;
  }

  /** Stores a status, such as one that a search has found. */
  add(known: KnownStatus): void {
    const { statuses } = this.#options.state;
    statuses.delete(getClientId(known.client));
    statuses.set(getClientId(known.client), known);

    for (const oldest of statuses.keys()) {
      if (statuses.size <= STATUSES_MAX) {
        break;
      }
      statuses.delete(oldest);
    }
  }

  /** @param shown the clients on the screen. The limited clients are always included, because every view shows their number. */
  refresh(model: Model, shown: readonly SelectedClient[]): void {
    if (this.#isLoading) {
      return;
    }

    const { state } = this.#options;
    const now = this.#options.now();
    const limited = model.current.lines.flatMap((line) => (line.kind === "client" ? line.row : []));
    const unblocked = [...state.statuses.values()].flatMap(({ client }) =>
      (state.everywhere.findLimited(client.hash ?? "")?.until ?? 0) > now ? client : [],
    );
    const wanted = new Map(
      [...limited, ...unblocked, ...shown].map((client) => [getClientId(client), client]),
    );

    const due = [...wanted.values()].flatMap((client) => this.#checkClient(client, model, now) ?? []);
    const batch = this.#takeBatch(due, now);
    if (batch.length > 0) {
      void this.#load(batch, now);
    }

    // Otherwise a client that returns to the screen would show its old status.
    for (const [id, known] of state.statuses) {
      if (!wanted.has(id) && this.#isOutdated(known, model.getReports(known.client), now)) {
        state.statuses.delete(id);
      }
    }
  }

  #isOutdated(
    { client, status, at, reported = 0 }: KnownStatus,
    { rejected, busy }: Reports,
    now: number,
  ): boolean {
    const { changes } = this.#options.state;
    const isChanged = changes.get(client.hash ?? "").anyAt > at || (status.changesAt ?? Infinity) <= now;
    if (isChanged || isRejecting(status.state)) {
      return isChanged;
    }

    const growth = (busy?.used ?? 0) - reported;
    const used = status.isExact ? status.used + growth : Math.max(status.used + growth, busy?.used ?? 0);
    const mayBeUsedUp = growth > 0 && used >= status.limit && status.hasQuota;
    return mayBeUsedUp || (rejected?.last ?? 0) > at;
  }

  /** Returns the read that a client needs, if any. */
  #checkClient(shown: SelectedClient, model: Model, now: number): DueRead | undefined {
    const { state } = this.#options;
    const id = getClientId(shown);
    const selected = getSelectedStatus(state);
    const isSelected = selected !== undefined && getClientId(selected.client) === id;
    if (shown.hash === null || isSelected || !model.rules.has(shown.rule)) {
      return undefined;
    }

    const known = state.statuses.get(id);
    const reports = model.getReports(shown);
    if (known !== undefined && !this.#isOutdated(known, reports, now)) {
      return undefined;
    }

    const { rejected, busy } = reports;
    const { manualAt } = state.changes.get(shown.hash);
    const last = rejected?.last ?? 0;
    const isBeingRejected = last + REJECTION_GRACE_MS > now && last > manualAt;
    const hasFailed = (this.#failedAt.get(id) ?? 0) + RETRY_MS > now;
    if (isBeingRejected || hasFailed || (known === undefined && this.#isOrdinary(shown, model, now))) {
      state.statuses.delete(id);
      return undefined;
    }

    return {
      ...reports,
      // With a readable key from a search, the Worker can check all networks and lists.
      client: known && hasReadableKey(known.client) ? known.client : shown,
      exact: known?.status.isExact === true || (busy !== undefined && model.views.isUsageOutdated(busy)),
      isUrgent: manualAt > (known?.at ?? now - RETRY_MS),
    };
  }

  /** True if the stream has everything about a client: it is within a known limit, and nothing has happened to it. */
  #isOrdinary(client: SelectedClient, { views, getReports }: Model, now: number): boolean {
    const { changes } = this.#options.state;
    const hash = client.hash ?? "";
    const view = views.get(client, getReports(client));
    const isChanged = views.isChanged(client) || changes.get(hash).anyAt > 0;
    const mayBeBanned = changes.listBannedNetworks(now).length + changes.listBanHints(hash, now).length > 0;
    const isWithinLimit = view.used !== undefined && view.limit !== undefined && !isRejecting(view.state);
    return isWithinLimit && !isChanged && !mayBeBanned;
  }

  #takeBatch(due: readonly DueRead[], now: number): readonly DueRead[] {
    const batch: DueRead[] = [];
    for (const read of due
      .toSorted((a, b) => Number(b.isUrgent) - Number(a.isUrgent))
      .slice(0, STATUS_CLIENTS_MAX)) {
      const units = (read.exact ? EXACT_UNITS : 1) + (batch.length === 0 ? REQUEST_UNITS : 0);
      if (this.#budget.take(units, read.isUrgent, now)) {
        batch.push(read);
      }
    }

    // The reads that merely do not fit into this request follow with the next one.
    if (batch.length < STATUS_CLIENTS_MAX) {
      for (const { client } of due.filter((read) => !batch.includes(read))) {
        this.#options.state.statuses.delete(getClientId(client));
      }
    }
    return batch;
  }

  async #load(batch: readonly DueRead[], at: number): Promise<void> {
    const { state } = this.#options;
    const clients = batch.map(({ client, busy, exact }): StatusQuery => {
      const hints = [
        ...listHistoryHints(state, client, at),
        ...state.changes.listBanHints(client.hash ?? "", at),
      ];
      return { ...toApiClient(client), used: busy?.used, exact, bans: mergeHints(hints) };
    });

    this.#isLoading = true;
    const request = { clients, networks: state.changes.listBannedNetworks(at) };
    const result = await this.#options.query(request).catch(() => undefined);
    this.#isLoading = false;

    for (const [id, failedAt] of this.#failedAt) {
      if (failedAt + RETRY_MS <= at) {
        this.#failedAt.delete(id);
      }
    }
    for (const [index, { client, busy }] of batch.entries()) {
      const status = result?.statuses[index];
      if (status) {
        this.add({ client, status, at, reported: busy?.used });
      } else {
        state.statuses.delete(getClientId(client));
        this.#failedAt.set(getClientId(client), at);
      }
    }
    this.#options.onUpdate();
  }
}
