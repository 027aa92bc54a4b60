/** The field `code` of an error, with its HTTP status. Programs depend on both, so neither may change. */
export const ERROR_STATUSES = {
  "bad-request": 400,
  forbidden: 403,
  "unknown-rule": 404,
  "unknown-route": 404,
  unconfirmed: 409,
  "missing-plugin": 501,
  "bad-config": 503,
  unavailable: 503,
} as const;

export type ApiErrorCode = keyof typeof ERROR_STATUSES;
