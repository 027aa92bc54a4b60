import type { AdapterHooks } from "../library/adapter-hooks.ts";

/** A limiter rejects a cost that does not fit, but Cloudflare's binding allows it while any quota remains. */
export const DELTA_HOOKS: AdapterHooks = { kind: "delta", adapt: (call) => ({ ...call, overflow: "allow" }) };
