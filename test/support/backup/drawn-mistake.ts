/** Draws a schema with rows, a transaction that removes some of them, and later writes. */
import { SeededRandom } from "../seeded-random.ts";

export const OWNERS = ["ann", "bob"];

interface Table {
  readonly name: string;
  readonly key: "serial" | "identity" | "none";
  readonly parent: Table | null;
  readonly isPartitioned: boolean;
  readonly refersToItself: boolean;
}

export interface DrawnMistake {
  readonly schema: string;
  readonly tables: readonly string[];
  readonly setUp: string;
  /** The statements of one transaction. */
  readonly mistake: string;
  /** Each is a transaction, and may fail, as on a table that was dropped. */
  readonly laterWrites: readonly string[];
  /** Whether one of the later writes was chosen to be in the way. */
  readonly hasConflict: boolean;
  /** Whether the writes use a restarted sequence, after which nothing may come back. */
  readonly reusesSequence: boolean;
  /** A query for each foreign key, which returns the rows that refer to nothing. */
  readonly orphanQueries: readonly string[];
}

const ROWS = 12;
const VALUES = `ARRAY[E'tab\\t line\\n \\\\. back\\\\', 'it''s :rows $$ é', '', NULL,
  (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 300) AS i)]`;

export function drawMistake(seed: number, major: number): DrawnMistake {
  const random = new SeededRandom(seed);
  const pick = <Item>(...items: readonly Item[]) => random.pick(items) as Item;
  const schema = `s${seed}`;
  const [tables, orphanQueries]: [Table[], string[]] = [[], []];
  const owners = new Map<string, string>();
  const setUp = [
    `SET CONSTRAINTS ALL IMMEDIATE; CREATE SCHEMA ${schema} AUTHORIZATION ann; GRANT USAGE ON SCHEMA ${schema} TO bob; SET search_path = ${schema}`,
    "CREATE DOMAIN amount AS numeric CHECK (VALUE > 0); CREATE TABLE audit (tag text)",
    `CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS
      $$BEGIN INSERT INTO ${schema}.audit VALUES (gen_random_uuid()); NEW.note = 'stamped'; RETURN NEW; END$$`,
    `CREATE SCHEMA closed${seed}; CREATE TYPE closed${seed}.mood AS ENUM ('calm', 'wild')`,
    // Since PostgreSQL 17, an index is built without a search path.
    `CREATE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT lower($1)';
      CREATE FUNCTION wrapper(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT ${major < 17 ? "" : `${schema}.`}plain($1)'`,
  ];
  for (let at = 0, count = random.integer(2, 4); at < count; at += 1) {
    const key = at === 0 ? pick("serial", "identity") : pick("serial", "identity", "none");
    const parent = random.chance(80)
      ? (random.pick(tables.filter((each) => each.key !== "none")) ?? null)
      : null;
    const isPartitioned = key === "serial" && random.chance(40);
    const refersToItself = key !== "none" && !isPartitioned && random.chance(30);
    const [name, owner] = [pick(`t${at}`, `"T ${at}"`), pick(...OWNERS)];
    const id = {
      serial: "serial PRIMARY KEY",
      identity: "int GENERATED ALWAYS AS IDENTITY PRIMARY KEY",
      none: "int",
    };
    const action = pick("CASCADE", "CASCADE", "SET NULL", "CASCADE DEFERRABLE INITIALLY DEFERRED");
    const columns = [
      `id ${id[key]}, tag text, note text, price amount DEFAULT 1.50, ratio float8 DEFAULT 0.1 / 3, at timestamptz DEFAULT now()`,
      `parent int ${parent === null ? "" : `REFERENCES ${parent.name} ON DELETE ${action}`}`,
      `boss int ${refersToItself ? `REFERENCES ${name} ON DELETE ${pick("CASCADE", "SET NULL")}` : ""}`,
      ...(random.chance(30) ? ["loud text GENERATED ALWAYS AS (upper(tag)) STORED"] : []),
      ...(key !== "none" && !isPartitioned && random.chance(30) ? ["UNIQUE (tag) DEFERRABLE"] : []),
      ...(random.chance(30) ? [`mood closed${seed}.mood DEFAULT 'calm'`] : []),
    ];
    setUp.push(
      `CREATE TABLE ${name} (${columns.join(", ")}) ${isPartitioned ? "PARTITION BY HASH (id)" : ""}`,
    );
    for (const part of isPartitioned ? [0, 1] : [])
      setUp.push(`CREATE TABLE p${at}_${part} PARTITION OF ${name} FOR VALUES WITH (MODULUS 2, REMAINDER ${part});
        ALTER TABLE p${at}_${part} OWNER TO ${owner}`);
    setUp.push(`ALTER TABLE ${name} OWNER TO ${owner}; GRANT REFERENCES, SELECT ON ${name} TO ${OWNERS};
      INSERT INTO ${name} (tag, note, parent, boss)
      SELECT 'old ' || n, (${VALUES})[n % 5 + 1], n, nullif(n / 2, 0) FROM generate_series(1, ${ROWS}) AS n;
      UPDATE ${name} SET ratio = 2 WHERE tag = 'old 1'`);
    if (key === "none") setUp.push(`INSERT INTO ${name} (tag, parent) VALUES ('twin', 1), ('twin', 1)`);
    if (random.chance(40))
      setUp.push(`CREATE TRIGGER stamp BEFORE INSERT ON ${name} FOR EACH ROW EXECUTE FUNCTION stamp();
        ALTER TABLE ${name} ENABLE ${pick("", "ALWAYS", "REPLICA")} TRIGGER stamp`);
    if (random.chance(30))
      setUp.push(`ALTER TABLE ${name} ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
        CREATE POLICY few ON ${name} USING (tag = 'old 2')`);
    if (random.chance(40))
      setUp.push(`CREATE INDEX ON ${name} (wrapper(tag)) ${pick("", "TABLESPACE fast")}`);
    // A load checks a key to another role's table without a search path, so the wrapper then needs its own.
    owners.set(name, owner);
    if (parent !== null && owners.get(parent.name) !== owner)
      setUp.push(`ALTER FUNCTION wrapper SET search_path = ${schema}`);
    if (random.chance(30)) setUp.push(`ALTER TABLE ${name} SET TABLESPACE fast`);
    if (random.chance(20)) setUp.push(`CREATE VIEW v${at} AS SELECT tag FROM ${name}`);
    const orphans = (column: string, of: string) =>
      `SELECT FROM ${schema}.${name} AS child WHERE ${column} NOT IN (SELECT id FROM ${schema}.${of})`;
    if (parent !== null) orphanQueries.push(orphans("parent", parent.name));
    if (refersToItself) orphanQueries.push(orphans("boss", name));
    tables.push({ name, key, parent, isPartitioned, refersToItself });
  }
  const [victim, other] = [pick(...tables), pick(...tables)];
  const some = `WHERE tag IN ('old ${random.integer(1, ROWS)}', 'old ${random.integer(1, ROWS)}')`;
  const restart = `TRUNCATE ${victim.name} RESTART IDENTITY CASCADE`;
  const mistake = pick(
    `DELETE FROM ${victim.name}`,
    `DELETE FROM ${victim.name} ${some}`,
    `DELETE FROM ${victim.name} WHERE ctid = (SELECT max(ctid) FROM ${victim.name})`,
    `SELECT FROM ${other.name} FOR UPDATE; SAVEPOINT a; DELETE FROM ${other.name}; ROLLBACK TO a; SAVEPOINT b; DELETE FROM ${victim.name} ${some}`,
    `UPDATE ${victim.name} SET note = 'changed'; UPDATE ${victim.name} SET ratio = 0; DELETE FROM ${victim.name} ${some}`,
    `DELETE FROM ${other.name} ${some}; SET CONSTRAINTS ALL IMMEDIATE; TRUNCATE ${victim.name} CASCADE`,
    restart,
    `DROP TABLE ${victim.name} CASCADE`,
    `DROP TABLE ${victim.isPartitioned ? `p${tables.indexOf(victim)}_0` : victim.name} CASCADE`,
    `DROP SCHEMA ${schema} CASCADE`,
  );
  const leaves = tables.filter(
    (each) => !each.refersToItself && tables.every(({ parent }) => parent !== each),
  );
  const insert = (table: Table) => `INSERT INTO ${table.name} (tag) VALUES ('new ${random.integer(1, 1e9)}')`;
  const laterWrites = [
    ...(mistake === restart ? [] : [insert(victim), insert(other)]),
    `UPDATE ${other.name} SET note = 'later'`,
    ...leaves.map(({ name }) => `DELETE FROM ${name} WHERE tag = 'old ${random.integer(1, ROWS)}'`),
  ];
  const conflict = pick(
    insert(victim),
    `INSERT INTO ${victim.name} (id, tag) OVERRIDING SYSTEM VALUE SELECT n, 'taken ' || n FROM generate_series(1, ${ROWS}) AS n
      WHERE n NOT IN (SELECT id FROM ${victim.name} WHERE id IS NOT NULL)`,
    `DELETE FROM ${(victim.parent ?? victim).name}`,
    `ALTER TABLE ${victim.name} DROP note, ADD note text`,
    `CREATE TABLE ${victim.name} (tag text)`,
  );
  const hasConflict = random.chance(30);
  const inSchema = (text: string) => `SET search_path = ${schema}; ${text}`;
  return {
    ...{ schema, tables: [...tables.map(({ name }) => name), "audit"], setUp: setUp.join(";\n") },
    ...{ mistake: inSchema(mistake), hasConflict, orphanQueries },
    laterWrites: [...laterWrites, ...(hasConflict ? [conflict] : [])].map(inSchema),
    reusesSequence: hasConflict && mistake === restart && victim.key !== "none" && conflict.includes("'new "),
  };
}
