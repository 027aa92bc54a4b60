/** Turns the `@example`s of the package's declarations, which editors show on hover, into modules that can be compiled. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Sample } from "./samples.ts";

/** The examples are short, so they may use these names without importing or declaring them. */
const CONTEXT = `
  import { Hono, type Context } from "hono";
  import { createLimiter, type Reservation } from "onecount";
  export { WorkerEntrypoint } from "cloudflare:workers";
  export { AutoRouter } from "itty-router";
  export { createLimiter, getLimitResult, LimiterError, toHeaders, toResponse } from "onecount";
  export type { Observer, RuleDefinition, RuleName } from "onecount";
  export { accuracy, accuracyObjects } from "onecount/accuracy";
  export { createBetterAuthStorage, createRateLimitBinding } from "onecount/adapters";
  export { api, apiObjects } from "onecount/api";
  export { createKeyOwner } from "onecount/core";
  export { dashboard, dashboardObjects } from "onecount/dashboard";
  export { readTokenUsage, trackTokenUsage } from "onecount/llm";
  export { metrics, metricsObjects } from "onecount/metrics";
  export { usage, usageObjects } from "onecount/usage";

  const rule = { limit: 5, window: "1m" } as const;
  export const limiter = createLimiter({
    rules: { api: { ...rule, limits: { pro: 50 } }, login: rule, provider: rule, requests: rule, tokens: rule },
  });
  export declare const user: { id: string; plan: "free" | "pro"; isAdmin: boolean };
  export const app = new Hono<{ Variables: { user: typeof user; team: { quota: number } } }>();
  export declare const account: { id: string };
  export declare const payment: { id: string };
  export declare const job: { id: string; runId: string; tokens: number };
  export declare const binding: import("onecount/adapters").RateLimitBinding;
  export declare const betterAuth: (options: { rateLimit: { enabled: boolean; customStorage: object } }) => object;
  export declare const handler: ExportedHandler;
  export declare const login: () => Response;
  export declare const chat: (c: Context) => Response;
  export declare const email: string;
  export declare const password: string;
  export declare const prompt: string;
  export declare const tokens: number;
  export declare const request: Request;
  export declare const ctx: ExecutionContext;
  export declare const response: Response;
  export declare const reservation: Reservation;
  export declare const message: Message<{ receipt: string }>;
  export declare const completion: { usage: { total_tokens: number } };
  export declare const generate: (prompt: string) => Promise<number>;
  export declare const verifyPassword: (email: string, password: string) => Promise<boolean>;
`;

export const HOVER_FILES: Readonly<Record<string, string>> = { "hover/context.ts": CONTEXT };

const CONTEXT_NAMES = Array.from(
  CONTEXT.matchAll(/export (?:(?:declare )?const (\w+)|(?:type )?\{ (.+) \} from)/g),
  ([, name, list = ""]) => name ?? list.split(", "),
).flat();

function completeExample(declarations: string, example: string): string {
  const isOwn = (name: string): boolean => new RegExp(`(const|class|import \\{) ${name}\\b`).test(example);
  const imports = [`import { ${CONTEXT_NAMES.filter((name) => !isOwn(name)).join(", ")} } from "./context";`];
  imports.push(
    declarations.includes("itty")
      ? 'import { finishRateLimit, rateLimit } from "onecount/itty";'
      : 'import { rateLimit } from "onecount/hono";',
  );
  // The example of a rule's field is an object with only that field.
  if (example.startsWith("{")) {
    return `${imports.join("\n")}\nconst fields: Partial<RuleDefinition> = ${example};`;
  }
  const isModule = /^(import|export) /m.test(example);
  return [...imports, isModule ? example : `async function example() {\n${example}\n}`].join("\n");
}

/** @param installed the folder of the installed package */
export function findHoverExamples(installed: string): Sample[] {
  const files = readdirSync(join(installed, "dist"), { recursive: true, encoding: "utf8" });
  return files
    .filter((file) => file.endsWith(".d.ts"))
    .flatMap((page) => {
      const text = readFileSync(join(installed, "dist", page), "utf8");
      return Array.from(text.matchAll(/@example\b(.*?)(?=\*\/|\* @)/gs), ({ 1: comment = "", index }) => {
        const shown = comment.replace(/^ *\* ?(```.*)?/gm, "").trim();
        const location = `${page}:${text.slice(0, index).split("\n").length}`;
        const file = `hover/${location.replace(/\W/g, "-")}.ts`;
        return { page, location, file, shown, code: completeExample(page, shown), source: undefined };
      });
    });
}
