/**
 * The API's message for unknown paths, and for all paths without a valid token. It must not change, because
 * released clients recognize a wrong token by it.
 */
export const NOT_FOUND_MESSAGE = "there is nothing here";
