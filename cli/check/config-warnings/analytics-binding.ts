/** The binding ANALYTICS may belong to Onecount or to the application. */
import { parseBoolean } from "../../../shared/rules/variables/variables.ts";
import type { Scope } from "../../config/worker-config.ts";

export const ANALYTICS_ADVICE =
  'If the binding belongs to your application, set the variable WRITE_ANALYTICS to "false"';

/** True for ANALYTICS if WRITE_ANALYTICS leaves that name to the application. */
export const isIgnoredBinding = (name: string, vars: Scope["vars"]): boolean =>
  name === "ANALYTICS" && parseBoolean(vars.WRITE_ANALYTICS) === false;
