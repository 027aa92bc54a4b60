/** Formats a Unix time in milliseconds for logs and messages. */
export const toIsoTime = (time: number): string => new Date(time).toISOString();
