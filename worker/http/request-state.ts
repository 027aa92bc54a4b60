/** The state of a request that passes through the limiter. `RequestContext` implements it, and describes the fields. */
import type { Env } from "../../platform/env.ts";
import type { Decision } from "../../shared/isolate/decision.ts";
import type { ResolvedConfig } from "../engine/config/config.ts";
import type { WaitUntilContext } from "../engine/owners/wait-until.ts";

export interface RequestState {
  readonly request: Request;
  readonly env: Env;
  readonly config: ResolvedConfig;
  readonly background: WaitUntilContext;
  readonly decidedInMs: number | undefined;
  decision: Decision | undefined;
  hasOwnCors(): boolean;
}
