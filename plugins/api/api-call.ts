import type { Env } from "../../platform/env.ts";
import type { Region } from "../../shared/places/region.ts";
import type { ResolvedConfig } from "../../worker/config.ts";
import type { WaitUntilContext } from "../../worker/owners/wait-until.ts";
import type { LimiterApi } from "./limiter-api.ts";

/**
 * The context of an authenticated API call. `api` has the operations, and `mayChange` is false for
 * VIEW_TOKEN.
 */
export interface ApiCall {
  readonly api: LimiterApi;
  readonly config: ResolvedConfig;
  /** The token's id, for the audit log. */
  readonly by: string;
  readonly mayChange: boolean;
  readonly pop: string;
  readonly region: Region;
  readonly env: Env;
  readonly background: WaitUntilContext;
}
