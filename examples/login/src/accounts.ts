/** Replace this with your own user database, which stores password hashes. */
const PASSWORDS: ReadonlyMap<string, string> = new Map([["ann", "correct horse"]]);

/** Returns the same name for every spelling of an account. */
export const normalizeAccount = (typed: string): string => typed.normalize("NFKC").trim().toLowerCase();

export const verifyPassword = async (account: string, password: string): Promise<boolean> =>
  PASSWORDS.get(account) === password;
