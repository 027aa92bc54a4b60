/** Isolates up to version 0.4.0 send their samples to their hub, which passes them on to the owners. */
import * as v from "valibot";
import { decode } from "../codec.ts";
import { hex, list } from "../fields.ts";
import { policySchema } from "../policy.ts";
import { buildSampleRequest, type SpreadSample } from "../spread-sample.ts";

/** @param callId stands for the isolate, which the message does not name */
export function decodeHubSamples(bytes: unknown, callId: string): readonly SpreadSample[] {
  const text = v.string();
  const fields = { rule: policySchema, key: hex(32), label: v.optional(text), pop: text };
  const decoded = decode(list(v.object({ ...fields, owner: text })), bytes);
  return (decoded.ok ? decoded.value : []).map(({ owner, ...client }) => ({
    owner,
    request: buildSampleRequest(callId, { ...client, sample: "stored" }),
  }));
}
