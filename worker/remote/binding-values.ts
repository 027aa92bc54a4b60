/** Converts the values that the limiter's methods accept, and that JSON calls do not, for the service binding. */
import { quote } from "../../shared/quote.ts";
import { formatKey } from "../../shared/rules/keys/supplied-key.ts";
import { isTable } from "../../shared/rules/parsing/rule-schema.ts";
import { BadRequest } from "../engine/errors.ts";

/** Identifies a client. A list combines several parts. */
export type BindingKey = string | number | readonly (string | number)[];

/** A request of the HTTP API, with the further values that the service binding accepts. */
export type WithBindingValues<Request> = {
  readonly [Name in keyof Request]: Name extends "key"
    ? Request[Name] | BindingKey
    : Name extends "plan" | "anchor"
      ? Request[Name] | null
      : Request[Name];
};

/** Returns a key as text. An invalid key is returned unchanged, and the call's parser reports it. */
export function convertKey(key: BindingKey): string {
  const isValid = [key].flat().every((part) => typeof part === "string" || Number.isFinite(part));
  return isValid && typeof key !== "string" ? formatKey(key, String) : (key as string);
}

/** Converts a call's key, and drops a plan or an anchor that is `null`. */
export function convertValues<Request>(request: WithBindingValues<Request>): Request {
  if (!isTable(request)) {
    return request as Request;
  }
  const { key, plan, anchor } = request as Record<string, unknown>;
  if (typeof (key ?? "") === "string" && plan !== null && anchor !== null) {
    return request as Request;
  }
  const converted: Record<string, unknown> = { ...request, key: convertKey(key as BindingKey) };
  for (const name of ["plan", "anchor"]) {
    if (converted[name] === null) {
      delete converted[name];
    }
  }
  return converted as Request;
}

/** Returns the location of a call. With several rules, the first entry that has one supplies it. */
export function findLocation(input: unknown): object | undefined {
  const { all, location } = Object(input);
  const found = Array.isArray(all) ? all.find((entry) => entry?.location != null)?.location : location;
  if (found == null || isTable(found)) {
    return found ?? undefined;
  }
  throw new BadRequest(`location: expected request.cf, got ${quote(found)}`);
}
