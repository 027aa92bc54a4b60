import type { Env } from "../../platform/env.ts";
import type { Region } from "../../shared/places/region.ts";
import type { ResolvedConfig } from "../../worker/engine/config/config.ts";
import type { WaitUntilContext } from "../../worker/engine/owners/wait-until.ts";
import type { TokenKind } from "./auth/permissions.ts";
import type { LimiterApi } from "./limiter-api.ts";

/** The context of an authenticated API call. */
export interface ApiCall {
  readonly api: LimiterApi;
  readonly config: ResolvedConfig;
  /** The token's id, for the audit log. */
  readonly by: string;
  readonly token: TokenKind;
  /** The path under which the API is served. */
  readonly prefix: string;
  readonly pop: string;
  readonly region: Region;
  readonly env: Env;
  readonly background: WaitUntilContext;
}
