-- All times are Unix time in milliseconds.

CREATE TABLE accounts (
  id TEXT PRIMARY KEY,
  plan TEXT NOT NULL,
  -- Every billing period starts on this day of the month, at this time of day.
  anchor INTEGER NOT NULL
);

CREATE TABLE plan_changes (
  account_id TEXT NOT NULL REFERENCES accounts (id),
  plan TEXT NOT NULL,
  changed_at INTEGER NOT NULL
);
CREATE INDEX plan_changes_by_account ON plan_changes (account_id, changed_at);

-- Only the hash of a key is stored, so a leaked database reveals no keys.
CREATE TABLE api_keys (
  hash TEXT PRIMARY KEY,
  id TEXT NOT NULL UNIQUE,
  account_id TEXT NOT NULL REFERENCES accounts (id)
);

CREATE TABLE top_ups (
  payment_id TEXT PRIMARY KEY,
  account_id TEXT NOT NULL REFERENCES accounts (id),
  credits INTEGER NOT NULL,
  -- The end of the billing period that got the credits.
  period_end INTEGER NOT NULL
);
CREATE INDEX top_ups_by_account ON top_ups (account_id, period_end);
