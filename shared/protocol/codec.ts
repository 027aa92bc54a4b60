/**
 * Encodes messages and rows as MessagePack of `[schema, value]`. This envelope is the same in every schema.
 * Fields are stored by name, and a reader ignores those that it does not know. For an unknown schema number
 * or a malformed frame, a reader returns an error instead of guessing. `schema.ts` lists the schema numbers.
 */
import { Packr } from "msgpackr/pack";
import { Unpackr } from "msgpackr/unpack";
import * as v from "valibot";
import { assert } from "../assert.ts";
import { SCHEMA, SCHEMA_MIN } from "./schema.ts";

/**
 * The decoded value or an error, with the schema number of the frame. The number is 0 if even the envelope is
 * unreadable.
 */
export type Decoded<T> =
  | { readonly ok: true; readonly schema: number; readonly value: T }
  | { readonly ok: false; readonly schema: number; readonly error: "unknown-schema" | "malformed" };

/**
 * Writes plain MessagePack without msgpackr's extensions, so that any MessagePack library can read it. An undefined field is
 * omitted, and any other undefined value becomes nil.
 */
const OPTIONS = { useRecords: false, skipValues: [undefined], encodeUndefinedAsNil: true };
const unpackr = new Unpackr(OPTIONS);
/** It is created on first use, because that takes 1 ms, and many isolates never send a message. */
let packr: Packr | undefined;

/**
 * Encodes a row, a command or a report. The lease protocol between isolates, owners and hubs has its own
 * schema number.
 * @param schema from SCHEMA_MIN to SCHEMA
 * @param rest items that follow the value, where readers of any schema can find them
 */
export function encode(value: unknown, schema: number = SCHEMA, ...rest: readonly unknown[]): Uint8Array {
  assert(schema >= SCHEMA_MIN && schema <= SCHEMA, `this code writes no schema ${schema}`);
  return encodeEnvelope(schema, value, ...rest);
}

/**
 * Encodes the envelope that all schemas share. The bytes are copied into their own buffer, because storage
 * would persist the whole of a shared buffer.
 */
export const encodeEnvelope = (schema: number, value: unknown, ...rest: readonly unknown[]): Uint8Array => {
  packr ??= new Packr(OPTIONS);
  return new Uint8Array(packr.pack([schema, value, ...rest]));
};

interface Envelope {
  readonly schema: number;
  readonly value: unknown;
  readonly rest: readonly unknown[];
}

/**
 * Decodes the envelope that all schemas share. Returns `undefined` if the input is not such an envelope.
 * Never throws.
 */
export function decodeEnvelope(bytes: unknown): Envelope | undefined {
  if (!(bytes instanceof Uint8Array)) {
    return undefined;
  }
  try {
    // msgpackr adds a property to the array that it reads, so it gets a separate view.
    const frame: unknown = unpackr.unpack(bytes.subarray());
    if (!Array.isArray(frame)) {
      return undefined;
    }
    const [schema, value, ...rest] = frame as readonly unknown[];
    return typeof schema === "number" && Number.isSafeInteger(schema) ? { schema, value, rest } : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Decodes a frame, and validates its value against `shape`. Never throws.
 * @param oldest the oldest schema number to accept
 * @param newest the newest schema number to accept
 */
export function decode<S extends v.GenericSchema>(
  shape: S,
  bytes: unknown,
  oldest: number = SCHEMA_MIN,
  newest: number = SCHEMA,
): Decoded<v.InferOutput<S>> {
  const envelope = decodeEnvelope(bytes);
  if (envelope === undefined) {
    return { ok: false, schema: 0, error: "malformed" };
  }
  const { schema, value } = envelope;
  if (schema < oldest || schema > newest) {
    return { ok: false, schema, error: "unknown-schema" };
  }
  const parsed = v.safeParse(shape, value);
  return parsed.success
    ? { ok: true, schema, value: parsed.output }
    : { ok: false, schema, error: "malformed" };
}
