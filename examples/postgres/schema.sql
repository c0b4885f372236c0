-- The tables of the examples.

CREATE TABLE users_copy (id text PRIMARY KEY, value text NOT NULL);
-- The revision that a copy has reached. It is NULL before the first load.
CREATE TABLE positions (prefix text PRIMARY KEY, revision bigint);

CREATE TABLE outbox (
  -- Random, so that no id is used again after the database is restored or the sequence is reset.
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  sequence bigserial,
  type text NOT NULL,
  data jsonb NOT NULL,
  -- Why the relay refused the row. Set it to NULL to try again.
  error text
);
CREATE INDEX ON outbox (sequence) WHERE error IS NULL;

CREATE TABLE accounts (name text PRIMARY KEY, cents bigint NOT NULL DEFAULT 0);

-- One row per step of a two-phase commit.
CREATE TABLE steps (id text PRIMARY KEY, state text NOT NULL CHECK (state IN ('applied', 'undone')));
