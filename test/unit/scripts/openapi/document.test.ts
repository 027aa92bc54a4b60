/** The OpenAPI document. `test/workerd/api-tokens.test.ts` compares its routes with the router. */
import { expect, it } from "vitest";
import { listOperations } from "../../../../scripts/openapi/document.ts";
import { DOCUMENT, findDifferences, resolveResponse } from "../../../openapi-validator.ts";

it.each(listOperations(DOCUMENT))(
  "the examples of $method $path match their schemas",
  ({ requestBody, responses }) => {
    const contents = [requestBody, ...Object.values(responses).map(resolveResponse)].flatMap((part) =>
      Object.values(part?.content ?? {}),
    );
    const differences = contents.flatMap(({ schema, examples = {} }) =>
      Object.values(examples).map(({ value }) => findDifferences(schema, value)),
    );
    expect(new Set(differences)).toEqual(new Set([""]));
  },
);

it("the OpenAPI document has the same numeric ranges as the request validators", () => {
  const schema = { $ref: "#/components/schemas/BlockRequest" };
  const isValid = (seconds: number | string) =>
    findDifferences(schema, { rule: "a", key: "b", seconds }) === "";
  expect([0, 1, 1.5, 2_592_000, 2_592_001].map(isValid)).toEqual([false, true, false, true, false]);
  expect(["365d", "forever", "365"].map(isValid)).toEqual([true, true, false]);
});

it("a reservation under several rules is cancelled with the number 0, which the API accepts", () => {
  const schema = { $ref: "#/components/schemas/MultiSettleRequest" };
  const receipt = `mail:${"a".repeat(16)}.${"b".repeat(32)}.${"c".repeat(16)}`;
  const isValid = (cost: unknown) => findDifferences(schema, { receipt, cost }) === "";
  expect([0, "0", 1].map(isValid)).toEqual([true, false, false]);
});
