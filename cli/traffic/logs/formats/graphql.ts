/** Reads the envelope of a response from Cloudflare's GraphQL API. */
import { isTable } from "../../../../shared/table.ts";
import { formatLogText } from "../display.ts";
import { GRAPHQL_FORMAT } from "./json-formats.ts";

export interface GraphqlResponse {
  readonly rows: readonly unknown[];
  /** Why rows are missing. */
  readonly problems: readonly string[];
}

const NO_ROWS = `${GRAPHQL_FORMAT}: the query found no requests. Check its zone, its filter and its time range`;

const listItems = (parent: unknown): readonly unknown[] =>
  isTable(parent) ? Object.values(parent).filter(Array.isArray).flat() : [];

/** Returns `undefined` if the record is not such a response. */
export function readGraphqlResponse(record: Readonly<Record<string, unknown>>): GraphqlResponse | undefined {
  const { data, errors, success } = record;
  const viewer = isTable(data) ? data.viewer : undefined;
  // The API reports an invalid token in Cloudflare's usual envelope, which has `success` instead of `data`.
  const isEnvelope = data !== undefined || success === false || Object.keys(record).length === 1;
  const failures = isEnvelope && Array.isArray(errors) ? errors.filter(isTable) : [];
  if (viewer === undefined && failures.length === 0) {
    return undefined;
  }

  // The viewer has a list of zones or accounts, and each of those a list of rows for each dataset.
  const rows = listItems(viewer).flatMap(listItems);
  const problems = failures.map(
    ({ message }) => `${GRAPHQL_FORMAT}: the query failed with "${formatLogText(String(message))}"`,
  );
  return { rows, problems: rows.length + problems.length === 0 ? [NO_ROWS] : problems };
}
