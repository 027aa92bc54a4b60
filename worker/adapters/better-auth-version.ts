/** The first version that calls `consume`. Earlier ones never pass the limit to a storage. */
export const MIN_BETTER_AUTH = "1.6.17";

export const OLD_BETTER_AUTH: string = `createBetterAuthStorage needs Better Auth ${MIN_BETTER_AUTH} or later`;
