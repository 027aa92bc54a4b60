export interface Account {
  readonly id: string;
  readonly plan: "free" | "paying";
}

const ACCOUNTS = new Map<string, Account>([
  ["Bearer ann-secret", { id: "ann", plan: "paying" }],
  ["Bearer bob-secret", { id: "bob", plan: "free" }],
]);

/** Replace this with a lookup in your own sessions or database. */
export const findAccount = async (request: Request): Promise<Account | undefined> =>
  ACCOUNTS.get(request.headers.get("Authorization") ?? "");
