import type { HeaderStyle } from "../shared/headers.ts";
import type { TableSize } from "../shared/isolate/client-table.ts";
import type { ParsedRules } from "../shared/rules/rule.ts";
import type { Plugin } from "./plugin.ts";
import type { RulesOption } from "./rules-option.ts";

/** What a limiter from `createLimiter` adds to the settings. */
export interface CodeRuleSettings {
  /** The names of the rules that a middleware charges by `costAfter`. */
  readonly costAfterRules: readonly string[];
  /**
   * Returns the limiter's final rules.
   * @param own the parsed option `rules`, or the variable RULES without that option
   * @param variable the parsed variable RULES, if both are set
   */
  complete(own: ParsedRules, variable: ParsedRules | undefined): ParsedRules;
}

/** Settings that a Worker can pass in code instead of in variables. */
export interface Settings {
  /**
   * The rules, as in `[[vars.RULES]]`: a list of rules, `{ rules: […] }` as in a rules file, or either as
   * JSON text. The default is the variable RULES.
   */
  readonly rules?: RulesOption | undefined;
  /**
   * The rules from a file that is bundled with the Worker. They apply if neither `rules` nor RULES is set.
   */
  readonly bundled?: unknown;
  /** Whether the Worker serves the HTTP API, which ADMIN_TOKEN protects. */
  readonly hasApi?: boolean;
  /** Variables that this limiter never reads. A host Worker may use these names for its own purposes. */
  readonly unread?: readonly string[];
  /** Problems that were found in the middleware's options. */
  readonly problems?: readonly string[];
  /** The size of the limiter's client table, if it should be smaller than the default. */
  readonly table?: TableSize;
  /**
   * The application's `costAfter` callback. If it is set, rules wait for the response before they charge a
   * request.
   */
  readonly costAfter?: unknown;
  /** Only `createLimiter` sets this. */
  readonly code?: CodeRuleSettings;
  /** The plug-ins to run. */
  readonly plugins?: readonly Plugin[] | undefined;
  /** The style of the quota headers. The default is the variable HEADERS, or else `draft-10`. */
  readonly headers?: HeaderStyle | undefined;
  /**
   * The origins that may read a rejection (CORS): `*`, `none`, or origins such as `https://app.example.com`.
   * The default is the variable CORS_ORIGINS, or else `*`.
   */
  readonly corsOrigins?: string | readonly string[] | undefined;
}
