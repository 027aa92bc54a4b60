/** Warns if `TRUSTED_PROXIES` trusts every IP address, or is misspelled and therefore has no effect. */
import { parseTrustedProxies } from "../../../shared/request/proxies.ts";
import type { Scope } from "../../config/worker-config.ts";
import type { SharedCode } from "../../project/warning-codes.ts";
import type { Check } from "../context/check-types.ts";
import type { Warning } from "../context/findings.ts";
import { VARS } from "../context/variables.ts";

const NAME = "TRUSTED_PROXIES";
/** Also matches the names that Express and Fastify use. */
const SIMILAR_NAME = /^trust(?:ed)?_?prox(?:y|ys|ies)$/i;

const findProxyWarnings = (scopes: readonly Scope[]): readonly Warning[] =>
  scopes.flatMap(({ vars, at }) => {
    const warn = (kind: SharedCode, field: string, text: string): readonly Warning[] => [
      { kind, rule: VARS, field, text, at: [...at, VARS, field] },
    ];
    const value = vars[NAME];
    const similarName =
      value === undefined ? Object.keys(vars).find((name) => SIMILAR_NAME.test(name)) : undefined;
    if (similarName !== undefined) {
      return warn("without-effect", similarName, `the limiter does not read it; did you mean ${NAME}?`);
    }
    const entries = parseTrustedProxies(value).proxies === undefined ? [] : String(value).split(/[\s,]+/);
    const matchAll = entries.find((entry) => /^[\da-f.:]+\/0$/i.test(entry));
    if (matchAll === undefined) {
      return [];
    }
    const text = `${matchAll} trusts every client, so a client gets a new counter for each IP address that it forges. List the proxy's IP ranges, or a secret that it sends`;
    return warn("key-chosen", NAME, text);
  });

export const proxyCheck: Check = {
  codes: {},
  run: ({ checked }) => ({ warnings: findProxyWarnings(checked) }),
};
