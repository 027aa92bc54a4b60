/**
 * The statuses by which rules count the outcome of `limiter.attempt`. A failure has the status of a wrong password, so
 * that a rule for a login's responses counts failed attempts too.
 */
export const SUCCESS_STATUS = 200;
export const FAILURE_STATUS = 401;
/** The attempt has neither failed nor succeeded. Only a rule without `count` counts it. */
export const NO_OUTCOME_STATUS = 503;

/**
 * True for the rejection of another limiter, and for the statuses of gateways and of Cloudflare for an origin that is
 * down. Such a response says nothing about the client's request, so it is neither a failure nor a success.
 */
export const isUnservedStatus = (status: number): boolean =>
  status === 429 || (status >= 502 && status <= 504) || (status >= 520 && status <= 530);

/**
 * True if the work has thrown, or has not been served. After a disconnect its outcome is then unknown, because the
 * disconnect may have caused that.
 * @param status `undefined` if the work has thrown an error that is a failure
 */
export const mayBeAborted = (status: number | undefined): boolean =>
  status === undefined || status === NO_OUTCOME_STATUS;
