/** The roles and tables of the loads, and how their remains are removed. All statements are the superuser's, in the application's database. */

export const PASSWORD = "kept-nowhere-but-here";
/** Poolers admit only the first. */
export const USERS = { application: "shop", owner: "shop_owner", consumer: "shop_consumer" } as const;
export const PASSING_DATABASE = "load_passing";
export const PREPARED_PREFIX = "load-";

/** Once, before any load. The unlogged table has a schema of its own: standbys cannot read it, so it must not be compared. */
export const LOAD_SCHEMA: readonly string[] = [
  `create role ${USERS.application} login password '${PASSWORD}'`,
  `create role ${USERS.owner} login superuser password '${PASSWORD}'`,
  `create role ${USERS.consumer} login replication password '${PASSWORD}'`,
  `grant create on schema public to ${USERS.application}`,
  `create schema scratch authorization ${USERS.application}`,
  `set role ${USERS.application}`,
  "create table load_orders (id bigint generated always as identity primary key, kind text not null)",
  "create table load_accounts (id int primary key, balance int not null, note text)",
  "insert into load_accounts select id, 0, md5(id::text) from generate_series(1, 3000) id",
  "create table load_bulk (id bigint generated always as identity primary key, filler text)",
  "create table load_events (day int, id int, note text, primary key (day, id)) partition by list (day)",
  "create unlogged table scratch.load_cache (id int primary key, note text)",
  "reset role",
];

/** Its rows are the statements that remove what loads have left, when they were cut short or their data was restored. */
export const REMAINS = `select format('rollback prepared %L', gid) from pg_prepared_xacts where gid like '${PREPARED_PREFIX}%'
  union all select format('drop database if exists %I (force)', datname) from pg_database where datname = '${PASSING_DATABASE}'
  union all select 'truncate load_bulk' where pg_relation_size('load_bulk') > 0`;
