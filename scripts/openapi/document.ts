/** Builds the OpenAPI 3.1 document of the HTTP API. */
import * as v from "valibot";
import { PERMITTED_TOKENS } from "../../plugins/api/auth/permissions.ts";
import { OPERATIONS, type Operation, type OperationName } from "../../plugins/api/operations.ts";
import { NOT_FOUND_MESSAGE } from "../../shared/protocol/not-found.ts";
import { type Content, DESCRIPTIONS, type Description } from "./descriptions.ts";
import { CHANGE } from "./examples.ts";
import { convertSchemas, createRef, describeFields, type JsonSchema, type Schemas } from "./json-schema.ts";
import { PATH_PARAMETERS, REQUEST_SCHEMAS } from "./requests.ts";
import { RESPONSE_SCHEMAS } from "./responses.ts";

/** The content of a request or a response, by media type. */
export type ContentMap = Readonly<
  Record<
    string,
    { readonly schema: JsonSchema; readonly examples?: Readonly<Record<string, { readonly value: unknown }>> }
  >
>;

export interface ResponseObject {
  readonly $ref?: string;
  readonly description?: string;
  readonly headers?: object;
  readonly content?: ContentMap;
}

export interface Parameter {
  readonly name: string;
  readonly in: "path" | "query";
  readonly required?: boolean;
  readonly description?: string | undefined;
  readonly schema: JsonSchema;
}

export interface OperationObject {
  readonly operationId: string;
  readonly tags: readonly string[];
  readonly summary: string;
  readonly description?: string | undefined;
  readonly security: readonly Readonly<Record<string, readonly never[]>>[];
  readonly parameters?: readonly Parameter[];
  readonly requestBody?: { readonly required: true; readonly content: ContentMap };
  readonly responses: Readonly<Record<string, ResponseObject>>;
}

/** The parts of the document that the reference page and the tests read. */
export interface OpenApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, OperationObject>>>>;
  readonly components: {
    readonly schemas: Readonly<Record<string, JsonSchema>>;
    readonly responses: Readonly<Record<string, ResponseObject>>;
    readonly securitySchemes: object;
  };
  readonly [field: string]: unknown;
}

/** @param declared the name of the schema that the operation declares */
function buildContent(contents: readonly Content[], declared?: string): ContentMap {
  const entries = contents.map(({ type = "application/json", schema = declared, examples }) => [
    type,
    {
      schema: typeof schema === "string" ? createRef(schema) : schema,
      examples:
        examples && Object.fromEntries(Object.entries(examples).map(([name, value]) => [name, { value }])),
    },
  ]);
  return Object.fromEntries(entries);
}

/** The title, the description and the examples of each error status. */
const ERRORS: Readonly<Record<number, readonly [string, string, Readonly<Record<string, object>>]>> = {
  400: [
    "Bad Request",
    "The call is invalid. Nothing was changed.",
    {
      example: { code: "bad-request", detail: "key: expected a string of 1 to 1024 characters, got nothing" },
    },
  ],
  403: [
    "Forbidden",
    "The token is valid, but lacks the permission for this route or rule.",
    { example: { code: "forbidden", detail: "COUNT_TOKEN cannot call this route; use ADMIN_TOKEN" } },
  ],
  404: [
    "Not Found",
    "If the body has a `code`, the rule or the route does not exist. If it has none, the token is wrong or missing.",
    {
      rule: { code: "unknown-rule", detail: 'unknown rule "mial"; the rules are mail, team' },
      token: { detail: NOT_FOUND_MESSAGE },
    },
  ],
  409: [
    "Conflict",
    "A temporary rule change needs confirmation, because it would replace another operator's change or immediately reject 10 or more clients.",
    {
      example: {
        code: "unconfirmed",
        detail: `Anna has changed this rule until ${new Date(CHANGE.until).toISOString()}. To proceed, repeat the call with "confirm": ${CHANGE.id}`,
        confirm: CHANGE.id,
        clients: 0,
        changes: [CHANGE],
      },
    },
  ],
  501: [
    "Not Implemented",
    "The route needs a plug-in that the Worker or its Durable Objects lack. `detail` says what to import.",
    { example: { code: "missing-plugin", detail: "this route needs the metrics plug-in: ..." } },
  ],
  503: [
    "Service Unavailable",
    "The configuration is invalid, or a Durable Object did not reply. The call may have taken effect.",
    { example: { code: "unavailable", detail: "the key's owner could not be reached within 5s. ..." } },
  ],
};

const RETRY_AFTER = {
  "Retry-After": {
    description: "Seconds to wait before you repeat the call. Absent if `repeatable` is false.",
    schema: { type: "integer" },
  },
};

const getErrorName = (status: number): string => (ERRORS[status]?.[0] ?? "").replaceAll(" ", "");

function buildErrorResponses(): Readonly<Record<string, ResponseObject>> {
  const responses = Object.entries(ERRORS).map(([code, [title, description, fields]]) => {
    const status = Number(code);
    const examples = Object.fromEntries(
      Object.entries(fields).map(([name, own]) => [name, { type: "about:blank", title, status, ...own }]),
    );
    const schema = status === 409 ? "ConfirmationProblem" : "Problem";
    const content = buildContent([{ type: "application/problem+json", schema, examples }]);
    return [getErrorName(status), { description, ...(status === 503 && { headers: RETRY_AFTER }), content }];
  });
  return Object.fromEntries(responses);
}

function buildParameters(fields: Schemas, location: Parameter["in"]): readonly Parameter[] {
  const { properties = {}, required = [] } = convertSchemas({ all: v.object(fields) }).all ?? {};
  return Object.entries(properties).map(([name, { description, ...schema }]) => ({
    name,
    in: location,
    ...(required.includes(name) && { required: true }),
    description,
    schema,
  }));
}

/** An operation's declaration with its description. */
interface DescribedOperation extends Description {
  readonly name: string;
  readonly tag: string;
  readonly declared: Operation;
}

/** Throws if an operation has no description, or if the two differ in their query parameters. */
function describeOperations(): readonly DescribedOperation[] {
  const described = Object.entries(DESCRIPTIONS).flatMap(([tag, descriptions]) =>
    Object.entries<Description>(descriptions).map(
      ([name, description]): DescribedOperation => ({
        ...description,
        name,
        tag,
        declared: OPERATIONS[name as OperationName],
      }),
    ),
  );

  for (const [name, { query = [] }] of Object.entries<Operation>(OPERATIONS)) {
    const found = described.find((operation) => operation.name === name);
    if (found === undefined || Object.keys(found.query ?? {}).join() !== query.join()) {
      throw new Error(
        `scripts/openapi/descriptions.ts must describe ${name}, with the query parameters [${query}]`,
      );
    }
  }
  return described;
}

/** Returns the schemas of the bodies that the operations declare, by name. */
function describeDeclaredBodies(operations: readonly DescribedOperation[]): Schemas {
  const schemas = operations.flatMap(({ declared, body }) =>
    declared.body && body && "fields" in body
      ? [[body.schema, v.strictObject(describeFields(declared.body, body.fields))]]
      : [],
  );
  return Object.fromEntries(schemas);
}

function buildOperation(operation: DescribedOperation): OperationObject {
  const { name, tag, summary, description, query = {}, body, result, errors = [] } = operation;
  const { route, permission, result: declaredResult } = operation.declared;
  const parameters = [
    ...buildParameters(PATH_PARAMETERS, "path").filter((parameter) => route.includes(`:${parameter.name}`)),
    ...buildParameters(query, "query"),
  ];
  const statuses = [
    ...(body !== undefined || parameters.length > 0 ? [400] : []),
    // COUNT_TOKEN can be limited to some rules, which a body names.
    ...(permission === "any" && body === undefined ? [] : [403]),
    ...[404, 503, ...errors],
  ];
  return {
    operationId: name,
    tags: [tag],
    summary,
    description,
    security: PERMITTED_TOKENS[permission].map((token) => ({ [token]: [] })),
    ...(parameters.length > 0 && { parameters }),
    ...(body && { requestBody: { required: true, content: buildContent([body]) } }),
    responses: {
      200: { description: "The result.", content: buildContent(result, declaredResult) },
      ...Object.fromEntries(
        statuses.map((status) => [status, { $ref: `#/components/responses/${getErrorName(status)}` }]),
      ),
    },
  };
}

const describeToken = (description: string) => ({ type: "http", scheme: "bearer", description });

export function buildDocument(): OpenApiDocument {
  const paths: Record<string, Record<string, OperationObject>> = {};
  const operations = describeOperations();
  for (const operation of operations) {
    const [method = "", path = ""] = operation.declared.route.replace(/:(\w+)/g, "{$1}").split(" ");
    paths[path] = { ...paths[path], [method.toLowerCase()]: buildOperation(operation) };
  }

  return {
    openapi: "3.1.0",
    info: {
      title: "Onecount",
      // The version of the API, as in its paths.
      version: "1",
      description:
        "The HTTP API of Onecount, a rate limiter for Cloudflare Workers. Times are Unix time in milliseconds, unless stated otherwise. Later releases may add fields to responses.",
      license: { name: "MIT", identifier: "MIT" },
    },
    servers: [{ url: "/_onecount" }],
    tags: Object.keys(DESCRIPTIONS).map((name) => ({ name })),
    paths,
    components: {
      securitySchemes: {
        ADMIN_TOKEN: describeToken("Can call every route."),
        VIEW_TOKEN: describeToken("Can only read."),
        COUNT_TOKEN: describeToken(
          "Can only count requests. If the variable COUNT_TOKEN_RULES is set, the token works only for the rules listed there.",
        ),
      },
      responses: buildErrorResponses(),
      schemas: convertSchemas({
        ...REQUEST_SCHEMAS,
        ...describeDeclaredBodies(operations),
        ...RESPONSE_SCHEMAS,
      }),
    },
  };
}

/** Lists the operations of a document, each with its method in capitals and its path. */
export const listOperations = ({ paths }: OpenApiDocument) =>
  Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({
      ...operation,
      method: method.toUpperCase(),
      path,
    })),
  );

/** Returns the name that a `$ref` ends with. */
export const getRefName = (ref: string): string => ref.slice(ref.lastIndexOf("/") + 1);
