/** Runs the first sample of the login guide unchanged, so that a benchmark measures the code that users copy. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { buildBundle } from "../virtual-platform/bundle.ts";
import { createOnecount, createRequest, type Limiter } from "./limiters.ts";

const ROOT = join(import.meta.dirname, "../..");

interface Sample {
  readonly default: { fetch(request: Request, env: object, ctx: object): Promise<Response> };
}

/** Each client has its own account. The sample's password check fails every login. */
export async function loadLoginGuide(): Promise<Limiter> {
  const contents = /```ts\n(.*?)```/s.exec(readFileSync(join(ROOT, "docs/guides/login.md"), "utf8"))?.[1];
  if (contents === undefined) {
    throw new Error("The login guide has no sample");
  }
  const bundle = await buildBundle(ROOT, {
    stdin: { contents, loader: "ts", resolveDir: ROOT },
    alias: { onecount: "./presets/library.ts", "onecount/hono": "./presets/hono.ts" },
  });
  return {
    ...createOnecount(bundle),
    loadWorker(globals, { env, waitUntil }, pop) {
      const worker = (bundle(globals) as Sample).default;
      return {
        async handle({ client }) {
          const form = new URLSearchParams({ email: `u${client}@example.com`, password: "wrong" });
          const { status } = await worker.fetch(createRequest(pop, client, 0, form), env, { waitUntil });
          if (status !== 401 && status !== 429) {
            throw new Error(`The sample responded with ${status}`);
          }
          return status === 401;
        },
      };
    },
  };
}
