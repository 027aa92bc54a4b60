/** Describes an unexpected error for a log line, with the details that a bug report needs. */
import { VERSION } from "./version.ts";

export interface FaultDetails {
  readonly error: string;
  /** Missing if the thrown value has no stack trace. */
  readonly stack?: string;
  /** The version of Onecount. */
  readonly version: string;
}

export function describeFault(error: unknown): FaultDetails {
  const { stack } = Object(error);
  return { error: String(error), ...(typeof stack === "string" && { stack }), version: VERSION };
}
