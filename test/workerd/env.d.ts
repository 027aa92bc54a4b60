import type { Env } from "../../platform/env.ts";

declare global {
  namespace Cloudflare {
    // In tests, `env` has the Worker's bindings.
    interface Env extends OnecountEnv {}
    // `exports` has the Worker's entrypoints.
    interface GlobalProps {
      mainModule: typeof import("../../worker/index.ts");
    }
  }
  type OnecountEnv = Env;
}
