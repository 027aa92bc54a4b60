-- All amounts are in the currency's smallest unit.

CREATE TABLE payment_amounts (
  payment_intent TEXT PRIMARY KEY,
  amount REAL NOT NULL
);

CREATE TABLE reversals (
  id TEXT PRIMARY KEY,
  payment_intent TEXT NOT NULL,
  -- 'refund' or 'chargeback'
  kind TEXT NOT NULL,
  amount REAL NOT NULL,
  -- 1 once the refund has failed, or you have won the dispute.
  is_undone INTEGER NOT NULL
);
CREATE INDEX reversals_by_payment ON reversals (payment_intent);
