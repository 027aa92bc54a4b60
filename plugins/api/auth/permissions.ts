/** The tokens that each permission of a route accepts. A token's successor has the same permissions. */
export const PERMITTED_TOKENS = {
  admin: ["ADMIN_TOKEN"],
  view: ["ADMIN_TOKEN", "VIEW_TOKEN"],
  count: ["ADMIN_TOKEN", "COUNT_TOKEN"],
  any: ["ADMIN_TOKEN", "VIEW_TOKEN", "COUNT_TOKEN"],
} as const;

export type Permission = keyof typeof PERMITTED_TOKENS;
export type TokenKind = (typeof PERMITTED_TOKENS.any)[number];
