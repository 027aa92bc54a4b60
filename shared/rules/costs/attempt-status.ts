/**
 * The statuses by which rules count the outcome of `limiter.attempt`. A failure has the status of a wrong password, so
 * that a rule for a login's responses counts failed attempts too.
 */
export const SUCCESS_STATUS = 200;
export const FAILURE_STATUS = 401;
