/**
 * workerd closes a connection after 5 idle seconds, and `fetch` reuses one for up to 4 s. If the machine stalls for a
 * second in between, the request fails with "other side closed". Tests therefore use a shorter keep-alive timeout.
 */
const KEEP_ALIVE_MS = 1_000;

// Node loads its HTTP client on first use, and offers no other way to set its options.
void new Headers();
const DISPATCHER = Symbol.for("undici.globalDispatcher.2");
const Agent = Reflect.get(globalThis, DISPATCHER).constructor;
Reflect.set(globalThis, DISPATCHER, new Agent({ keepAliveTimeout: KEEP_ALIVE_MS }));
