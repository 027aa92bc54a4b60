import {
  type messageLimiter as coreMessageLimiter,
  createMessageLimiter,
} from "../worker/middleware/messages.ts";
import { PRESET_PLUGINS } from "./plugins.ts";

/** Limits the messages of open connections, with the plug-ins `metrics`, `accuracy` and `usage`. */
export const messageLimiter: typeof coreMessageLimiter = (options = {}) =>
  createMessageLimiter(options, PRESET_PLUGINS);
