/** Validates values against the schemas of the OpenAPI document. */
import { Ajv2020 } from "ajv/dist/2020.js";
import {
  buildDocument,
  getRefName,
  type OpenApiDocument,
  type ResponseObject,
} from "../scripts/openapi/document.ts";
import type { JsonSchema } from "../scripts/openapi/json-schema.ts";

export const DOCUMENT: OpenApiDocument = JSON.parse(JSON.stringify(buildDocument()));

/** The document lets later releases add fields. Here, a field that it does not list is an error. */
const closeObjects = (schemas: object): object =>
  JSON.parse(JSON.stringify(schemas), (_, value) =>
    value?.type === "object" && value.properties ? { ...value, additionalProperties: false } : value,
  );

const ajv = new Ajv2020({ strict: false, validateFormats: false });
ajv.addSchema({ components: { schemas: closeObjects(DOCUMENT.components.schemas) } }, "api");

/** Returns the differences from the schema, which is an empty string for a valid value. */
export function findDifferences(schema: JsonSchema, value: unknown): string {
  const validate = ajv.compile(schema.$ref === undefined ? schema : { $ref: `api${schema.$ref}` });
  return validate(value) ? "" : JSON.stringify({ errors: validate.errors, value });
}

export const resolveResponse = (response: ResponseObject | undefined): ResponseObject | undefined =>
  response?.$ref === undefined ? response : DOCUMENT.components.responses[getRefName(response.$ref)];
