/**
 * workerd closes a connection that is idle for 5 s, and `fetch` uses one again for 4 s. A machine that stands still for a
 * second in between fails the request with "other side closed", so tests give up their connections sooner.
 */
const KEPT_MS = 1_000;

// Node loads its HTTP client at first use, and has no other way to set its options.
void new Headers();
const names = [1, 2].map((version) => Symbol.for(`undici.globalDispatcher.${version}`));
const Agent = Reflect.get(globalThis, Symbol.for("undici.globalDispatcher.1")).constructor;
const agent: unknown = new Agent({ keepAliveTimeout: KEPT_MS });
for (const name of names) Reflect.set(globalThis, name, agent);
