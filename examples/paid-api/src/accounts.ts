/** Accounts and their API keys. */
import type { Plan } from "./plans.js";

export interface Env {
  readonly DB: D1Database;
  /** Your own backend sends this token to the routes under /admin. */
  readonly BACKEND_TOKEN: string;
  /** The payment provider signs its webhooks with this secret. */
  readonly WEBHOOK_SECRET: string;
}

export interface Account {
  readonly id: string;
  readonly plan: Plan;
  /** The start of any one billing period, as Unix time in milliseconds. */
  readonly anchor: number;
}

/** The type of the routes that act on one account. */
export interface AccountRoutes {
  readonly Bindings: Env;
  readonly Variables: { account: Account };
}

const hashKey = async (key: string): Promise<string> =>
  new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(key))).toHex();

export const findAccount = (db: D1Database, id: string): Promise<Account | null> =>
  db.prepare("SELECT * FROM accounts WHERE id = ?").bind(id).first<Account>();

export const findAccountByKey = async (db: D1Database, key: string): Promise<Account | null> =>
  db
    .prepare("SELECT accounts.* FROM api_keys JOIN accounts ON accounts.id = account_id WHERE hash = ?")
    .bind(await hashKey(key))
    .first<Account>();

/** Creates an account, or changes its plan. An existing account keeps its anchor. */
export async function saveAccount(db: D1Database, { id, plan, anchor }: Account): Promise<void> {
  await db.batch([
    db
      .prepare("INSERT INTO accounts VALUES (?, ?, ?) ON CONFLICT (id) DO UPDATE SET plan = excluded.plan")
      .bind(id, plan, anchor),
    db.prepare("INSERT INTO plan_changes VALUES (?, ?, ?)").bind(id, plan, Date.now()),
  ]);
}

/** Returns the new key, which cannot be read again, and the id with which you revoke it. */
export async function createKey(db: D1Database, accountId: string): Promise<{ id: string; key: string }> {
  const id = crypto.randomUUID();
  const key = `key_${crypto.getRandomValues(new Uint8Array(24)).toHex()}`;
  await db
    .prepare("INSERT INTO api_keys VALUES (?, ?, ?)")
    .bind(await hashKey(key), id, accountId)
    .run();
  return { id, key };
}

/** Returns false if the account has no such key. */
export async function revokeKey(db: D1Database, accountId: string, keyId: string): Promise<boolean> {
  const statement = db.prepare("DELETE FROM api_keys WHERE id = ? AND account_id = ? RETURNING id");
  return (await statement.bind(keyId, accountId).first()) !== null;
}

export async function revokeAllKeys(db: D1Database, accountId: string): Promise<void> {
  await db.prepare("DELETE FROM api_keys WHERE account_id = ?").bind(accountId).run();
}

/** The tables about refunds stay, because they name only payments. */
export async function deleteAccount(db: D1Database, id: string): Promise<void> {
  await db.batch([
    ...["api_keys", "plan_changes", "credit_changes"].map((table) =>
      db.prepare(`DELETE FROM ${table} WHERE account_id = ?`).bind(id),
    ),
    db.prepare("DELETE FROM accounts WHERE id = ?").bind(id),
  ]);
}
