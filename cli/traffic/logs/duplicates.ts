/** Filters out records that would count a request twice, or that do not come from a client. */
import { CACHE_ENTRIES_MAX } from "./bounds.ts";

interface RecordMetadata {
  readonly $metadata?: { readonly type?: unknown };
  readonly $workers?: { readonly executionModel?: unknown };
  readonly executionModel?: unknown;
  readonly WorkerSubrequest?: unknown;
  readonly proxy?: unknown;
  readonly requestId?: unknown;
}

export class DuplicateFilter {
  /** Recent Vercel request ids. Vercel repeats the request's details in every line that the code logs. */
  #newer = new Set<string>();
  #older = new Set<string>();

  /** Returns the reason for skipping a record, or `undefined` to keep it. */
  getSkipReason(record: RecordMetadata): string | undefined {
    if (record.$metadata?.type === "cf-worker") {
      return "a Worker's console output, whose request has a separate record";
    }
    const model = record.$workers?.executionModel ?? record.executionModel;
    if (model === "durableObject") {
      return "a call to a Durable Object";
    }
    if (record.WorkerSubrequest === true) {
      return "a subrequest sent by a Worker";
    }
    const { proxy, requestId } = record;
    if (typeof proxy !== "object" || typeof requestId !== "string") {
      return undefined;
    }
    if (this.#newer.has(requestId) || this.#older.has(requestId)) {
      return "a duplicate of an earlier request";
    }
    if (this.#newer.size >= CACHE_ENTRIES_MAX) {
      this.#older = this.#newer;
      this.#newer = new Set();
    }
    this.#newer.add(requestId);
    return undefined;
  }
}
