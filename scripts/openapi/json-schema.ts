/** Attaches descriptions to valibot schemas, and converts them to the JSON Schema dialect of OpenAPI 3.1. */
import { type ConversionConfig, toJsonSchemaDefs } from "@valibot/to-json-schema";
import * as v from "valibot";
import { findKeywords } from "../schema/keywords.ts";

/** A JSON Schema. Only the keywords that the generators read have a type. */
export interface JsonSchema {
  readonly $ref?: string;
  readonly type?: string;
  readonly enum?: readonly unknown[];
  readonly oneOf?: readonly JsonSchema[];
  readonly anyOf?: readonly JsonSchema[];
  readonly items?: JsonSchema;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: JsonSchema | false;
  readonly description?: string;
  readonly [keyword: string]: unknown;
}

export type Schemas = Readonly<Record<string, v.GenericSchema>>;

/** Warning: the result is a new schema, so a named schema would be inlined. Describe a list or an optional field of it instead. */
export const describe = (schema: v.GenericSchema, description: string): v.GenericSchema =>
  v.pipe(schema, v.description(description));

/** Adds a description to each field of a validator. The type checker reports a field that has none. */
export function describeFields<Entries extends v.ObjectEntries>(
  { entries }: { readonly entries: Entries },
  descriptions: NoInfer<Readonly<Record<keyof Entries, string>>>,
): Schemas {
  const described = Object.entries(entries).map(([name, schema]) => [
    name,
    describe(schema as v.GenericSchema, descriptions[name] as string),
  ]);
  return Object.fromEntries(described);
}

const toRef = (name: string): string => `#/components/schemas/${name}`;

/** The converter stops at a transformation, so it misses the pattern of a duration, which follows one. */
function findPattern(step: object): { pattern?: string } | undefined {
  const { pipe = [] } = step as { pipe?: object[] };
  const pattern = findKeywords(step)?.pattern;
  return typeof pattern === "string" ? { pattern } : pipe.map(findPattern).find(Boolean);
}

/** The converter throws on a constraint that it cannot express, so none is lost unnoticed. */
const CONFIG: ConversionConfig = {
  target: "draft-2020-12",
  typeMode: "input",
  // These run a function. The description of the field states the condition.
  ignoreActions: ["check"],
  overrideRef: ({ referenceId }) => toRef(referenceId),
  // Code generators understand these equivalent forms better.
  overrideSchema({ valibotSchema, jsonSchema }) {
    const { type, options = [] } = valibotSchema as { type: string; options?: object[] };
    const { anyOf, const: literal, propertyNames: _, required, ...rest } = jsonSchema;
    if (type === "union") {
      return {
        ...rest,
        oneOf: (anyOf ?? []).map((option, index) => ({
          ...(option as object),
          ...findPattern(options[index] ?? {}),
        })),
      };
    }
    if (typeof literal === "boolean") {
      return { ...rest, type: "boolean" };
    }
    if (typeof literal === "number") {
      return { ...rest, type: "integer", enum: [literal] };
    }
    if (type === "literal") {
      return { ...rest, type: "string", enum: [String(literal)] };
    }
    if (type === "record" || required?.length === 0) {
      return rest;
    }
    // Without a format, generated clients may use 32 bits.
    if (type === "number" && (jsonSchema.maximum ?? 0) > 2 ** 31) {
      return { ...jsonSchema, format: jsonSchema.type === "integer" ? "int64" : "double" };
    }
    return undefined;
  },
};

/** Converts named schemas. One that contains another refers to it by name. */
export const convertSchemas = (schemas: Schemas): Readonly<Record<string, JsonSchema>> =>
  toJsonSchemaDefs(schemas, CONFIG) as unknown as Readonly<Record<string, JsonSchema>>;

export const createRef = (name: string): JsonSchema => ({ $ref: toRef(name) });
