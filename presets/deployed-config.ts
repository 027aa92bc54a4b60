import { ConfigLoader, DEPLOYED_SETTINGS } from "../worker/config.ts";
import { PRESET_PLUGINS } from "./plugins.ts";

/** The configuration of the deployable Worker and of the service binding. */
export const deployedConfig: ConfigLoader = /* @__PURE__ */ new ConfigLoader(
  DEPLOYED_SETTINGS,
  PRESET_PLUGINS,
);
