import { accuracy } from "../plugins/accuracy/isolate.ts";
import { metrics } from "../plugins/metrics/isolate.ts";
import { usage } from "../plugins/usage/isolate.ts";
import type { Plugin } from "../worker/engine/hooks/plugin.ts";

/**
 * The plug-ins that every preset runs. A middleware serves the API and the dashboard only if its options ask for them.
 */
export const PRESET_PLUGINS: readonly Plugin[] = [metrics, usage, accuracy];
