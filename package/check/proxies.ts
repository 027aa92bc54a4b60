/** Warns of a `TRUSTED_PROXIES` that trusts everybody, or that has another name and so trusts nobody. */
import { readProxies } from "../../shared/request/proxies.ts";
import { VARS } from "./variables.ts";
import type { Warning } from "./warnings.ts";
import type { Scope } from "./worker-config.ts";

const NAME = "TRUSTED_PROXIES";
/** Also as Express and Fastify call it. */
const ALIKE = /^trust(?:ed)?_?prox(?:y|ys|ies)$/i;

export const proxyWarnings = (scopes: readonly Scope[]): readonly Warning[] =>
  scopes.flatMap(({ vars, at }) => {
    const one = (kind: string, field: string, text: string): readonly Warning[] => [
      { kind, rule: VARS, field, text, at: [...at, VARS, field] },
    ];
    const said = vars[NAME];
    const alike = said === undefined ? Object.keys(vars).find((name) => ALIKE.test(name)) : undefined;
    if (alike !== undefined)
      return one("without-effect", alike, `the limiter does not read it; did you mean ${NAME}?`);
    const entries = readProxies(said).proxies === undefined ? [] : String(said).split(/[\s,]+/);
    const everybody = entries.find((entry) => /^[\da-f.:]+\/0$/i.test(entry));
    if (everybody === undefined) return [];
    const text = `${everybody} trusts everybody, so a client gets a new count with each address that it makes up; name the proxy's networks, or a secret that it sends`;
    return one("key-chosen", NAME, text);
  });
