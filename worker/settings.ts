import type { HeaderStyle } from "../shared/headers.ts";
import type { TableSize } from "../shared/isolate/quiet-table.ts";
import type { RulesOption } from "./rules-option.ts";

/** Settings that a Worker's code may make instead of variables. */
export interface Settings {
  /**
   * As `[[vars.RULES]]`: a list of rules, `{ rules: […] }` as a file has it, or either as JSON text. Without it,
   * the variable RULES.
   */
  readonly rules?: RulesOption | undefined;
  /** The rules of a file that is bundled with the Worker; they count where neither of the others says any. */
  readonly bundled?: unknown;
  /** Whether the Worker answers the HTTP API, which ADMIN_TOKEN is for. */
  readonly hasApi?: boolean;
  /** Variables that this limiter never reads. A host Worker may use these names for its own purposes. */
  readonly unread?: readonly string[];
  /** Problems that were found in the options of a site. */
  readonly problems?: readonly string[];
  /** The size of a limiter's table, if it is to be smaller than a site's. */
  readonly table?: TableSize;
  /** The site's function that says what a request has cost. Rules wait for answers where there is one. */
  readonly costAfter?: unknown;
  /** Which fields tell clients of their quota. Without it, the variable HEADERS, or `draft-10`. */
  readonly headers?: HeaderStyle | undefined;
  /**
   * Which pages may read a denial: `*`, `none`, or origins such as `https://app.example.com`. Without it, the variable
   * CORS_ORIGINS, or `*`.
   */
  readonly corsOrigins?: string | readonly string[] | undefined;
}
