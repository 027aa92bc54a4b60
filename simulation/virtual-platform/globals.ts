/** The globals of a Worker that Node lacks, or that would use real time or real randomness in Node. */
import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import type { Random } from "../tools/random.ts";
import type { Globals } from "./bundle.ts";
import type { Clock } from "./clock.ts";

export const HTTP_GLOBALS = {
  Response,
  // A copy keeps `cf`. It also keeps the original, whose signal Node would otherwise stop forwarding after a collection.
  Request: new Proxy(Request, {
    construct: (_, [original, init], target) =>
      target.prototype !== Request.prototype
        ? Reflect.construct(Request, [original, init], target)
        : Object.assign(
            new Request(
              original,
              init?.body && !(init instanceof Request) ? { duplex: "half", ...init } : init,
            ),
            {
              cf: init?.cf ?? original.cf,
              original,
            },
          ),
  }),
  FixedLengthStream: new Proxy(TransformStream, { construct: () => new TransformStream() }),
};

export const createTimeGlobals = (
  clock: Clock,
  virtualNow: () => number,
): Pick<Globals, "virtualNow" | "setTimeout" | "clearTimeout" | "Date" | "AbortSignal"> => ({
  virtualNow,
  setTimeout: clock.setTimeout,
  clearTimeout: clock.clearTimeout,
  Date: new Proxy(Date, {
    construct: (_, args) => Reflect.construct(Date, args.length === 0 ? [virtualNow()] : args),
  }),
  AbortSignal: {
    [Symbol.hasInstance]: (value: unknown) => value instanceof AbortSignal,
    abort: AbortSignal.abort,
    any: AbortSignal.any,
    timeout(ms: number): AbortSignal {
      const controller = new AbortController();
      const reason = new DOMException("The operation was aborted due to timeout", "TimeoutError");
      clock.at(clock.now + ms, clock.current, () => controller.abort(reason));
      return controller.signal;
    },
  },
});

/** Supports SHA-256 only. Node's own `subtle` would finish outside virtual time. */
const subtle = {
  digest: async (_: string, data: Uint8Array) =>
    new Uint8Array(createHash("sha256").update(data).digest()).buffer,
  importKey: async (_: string, key: Uint8Array) => key,
  sign: async (_: string, key: Uint8Array, data: Uint8Array) =>
    new Uint8Array(createHmac("sha256", key).update(data).digest()).buffer,
  timingSafeEqual,
};

export function createCrypto(random: Random, isLoading: () => boolean): object {
  const drawHex = (length: number): string =>
    Array.from({ length }, () => Math.floor(random() * 16).toString(16)).join("");
  return {
    getRandomValues: (values: Uint8Array | Uint32Array) => {
      if (isLoading()) {
        throw new Error("Disallowed operation called within global scope");
      }
      values.set(values.map(() => random() * 2 ** 32));
      return values;
    },
    randomUUID: () => [8, 4, 4, 4, 12].map(drawHex).join("-"),
    subtle,
  };
}
