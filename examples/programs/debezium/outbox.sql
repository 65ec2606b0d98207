-- The table that Debezium's outbox event router expects. The defaults let `copy` insert a bare payload.
create table outbox (
  id uuid primary key default gen_random_uuid(),
  aggregatetype text not null default 'orders',
  aggregateid text not null default gen_random_uuid(),
  type text not null default 'created',
  payload jsonb
);
