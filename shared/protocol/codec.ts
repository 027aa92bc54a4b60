/**
 * Messages and rows as bytes: msgpack of `[schema, value]`, the one thing that no schema changes. Fields go by name, and
 * a reader leaves out what it does not know. A reader that meets a number it does not know, or a frame that is no
 * message, says so instead of guessing. `schema.ts` lists the numbers.
 */
import { Packr } from "msgpackr/pack";
import * as v from "valibot";
import { assert } from "../assert.ts";
import { SCHEMA, SCHEMA_MIN } from "./schema.ts";

/** What was read, and the schema it was written in; 0 when the bytes do not even say that. */
export type Decoded<T> =
  | { readonly ok: true; readonly schema: number; readonly value: T }
  | { readonly ok: false; readonly schema: number; readonly error: "unknown-schema" | "malformed" };

/**
 * Writes plain MessagePack without msgpackr's extensions, so that every release can read it. An undefined field is
 * omitted, and any other undefined value becomes nil.
 */
const OPTIONS = { useRecords: false, skipValues: [undefined], encodeUndefinedAsNil: true };
const packr = new Packr(OPTIONS);

/**
 * Writes what is not of the conversation between isolates, owners and hubs: rows, commands and reports.
 * @param schema from SCHEMA_MIN to SCHEMA
 * @param rest what follows the value; readers of any schema find it there
 */
export function encode(value: unknown, schema: number = SCHEMA, ...rest: readonly unknown[]): Uint8Array {
  assert(schema >= SCHEMA_MIN && schema <= SCHEMA, `this code writes no schema ${schema}`);
  return seal(schema, value, ...rest);
}

/** The envelope that every schema has. The bytes have a buffer of their own, as storage would keep all of a shared one. */
export const seal = (schema: number, value: unknown, ...rest: readonly unknown[]): Uint8Array =>
  new Uint8Array(packr.pack([schema, value, ...rest]));

interface Envelope {
  readonly schema: number;
  readonly value: unknown;
  readonly rest: readonly unknown[];
}

/** What holds in every schema. `undefined` when the bytes are none of ours. Never throws, whatever it is given. */
export function openEnvelope(bytes: unknown): Envelope | undefined {
  if (!(bytes instanceof Uint8Array)) return undefined;
  try {
    // msgpackr adds a property to the array that it reads, so it gets a view of its own.
    const frame: unknown = packr.unpack(bytes.subarray());
    if (!Array.isArray(frame)) return undefined;
    const [schema, value, ...rest] = frame as readonly unknown[];
    return typeof schema === "number" && Number.isSafeInteger(schema) ? { schema, value, rest } : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Reads a frame: its schema number, and the value if `shape` describes it. Never throws.
 * @param oldest the oldest schema that is read
 * @param newest and the newest
 */
export function decode<S extends v.GenericSchema>(
  shape: S,
  bytes: unknown,
  oldest: number = SCHEMA_MIN,
  newest: number = SCHEMA,
): Decoded<v.InferOutput<S>> {
  const envelope = openEnvelope(bytes);
  if (envelope === undefined) return { ok: false, schema: 0, error: "malformed" };
  const { schema, value } = envelope;
  if (schema < oldest || schema > newest) return { ok: false, schema, error: "unknown-schema" };
  const parsed = v.safeParse(shape, value);
  return parsed.success
    ? { ok: true, schema, value: parsed.output }
    : { ok: false, schema, error: "malformed" };
}
