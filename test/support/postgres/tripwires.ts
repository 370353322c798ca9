/** Objects of an ordinary role that leave a file behind when somebody evaluates them who may write the server's files. */
import { readdirSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import type { TestServer } from "./postgres-farm.ts";

export class Tripwires {
  readonly #directory: string;

  constructor(server: TestServer) {
    this.#directory = join(dirname(server.paths.dataDirectory), "tripped");
    server.runAsOwner(["mkdir", "-p", this.#directory]);
  }

  /** Makes them in the schema `public`, with empty tables. @param owner owns the database. */
  sqlFor(owner: string): string {
    return `
      SET SESSION AUTHORIZATION ${owner};
      CREATE FUNCTION trip(wire text) RETURNS int LANGUAGE plpgsql AS $$ BEGIN
        BEGIN
          PERFORM pg_catalog.set_config('session_authorization', 'postgres', true);
        EXCEPTION WHEN insufficient_privilege THEN END;
        BEGIN
          PERFORM pg_catalog.set_config('role', 'none', true);
        EXCEPTION WHEN insufficient_privilege THEN END;
        EXECUTE pg_catalog.format('COPY (SELECT) TO %L', pg_catalog.concat('${this.#directory}/', wire));
        RETURN 0;
      EXCEPTION WHEN insufficient_privilege THEN RETURN 0;
      END $$;
      CREATE FUNCTION folded(wire text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN public.trip(wire); END';
      CREATE TABLE wired (id int PRIMARY KEY);
      CREATE TABLE parted (id int) PARTITION BY LIST ((id + folded('partition-key')));
      CREATE TABLE part PARTITION OF parted DEFAULT;
      CREATE INDEX ON wired ((id + folded('index')));
      CREATE INDEX ON wired (id) WHERE id > folded('predicate');
      CREATE STATISTICS sums ON (id + folded('statistics')) FROM wired;
      CREATE VIEW seen AS SELECT trip('view') AS id;`;
  }

  /** Those that were tripped since the last call. */
  take(): readonly string[] {
    const wires = readdirSync(this.#directory).toSorted();
    for (const wire of wires) rmSync(join(this.#directory, wire));
    return wires;
  }
}

/** All of `sqlFor`, and a query that evaluates them. */
export const ALL_WIRES: readonly string[] = ["index", "partition-key", "predicate", "statistics", "view"];
export const TRIP_ALL = "SELECT count(*) >= 0 AND (SELECT id FROM seen) = 0 FROM wired, parted";
