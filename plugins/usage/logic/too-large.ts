/** The refusal of a report that does not fit into one response. The CLI and the dashboard recognize it by its start. */

const TOO_LARGE = "the report is too large for one response";

/** The `cursor` of a report's first page. */
export const FIRST_PAGE = "start";

export const describeTooLarge = (choices: string): string =>
  `${TOO_LARGE}; choose ${choices}, or fetch its pages with the cursor "${FIRST_PAGE}", as "onecount usage" does`;

export const isTooLarge = (message: string): boolean => message.includes(TOO_LARGE);
