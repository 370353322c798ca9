/** Takes the definitions of dropped objects from a `pg_dump` of a temporary copy, in an order that loads. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { runProgram } from "../../system/program.ts";
import { superuserEnvironment } from "../psql.ts";
import type { QueriedDatabase } from "./ask-catalog.ts";
import { LOAD_SCHEMA, ROWS_SCHEMA } from "./load-procedures.ts";
import type { Address, DroppedObject, DroppedSchema } from "./removed-queries.ts";

/** An entry of the dump's table of contents. */
export interface Entry {
  readonly id: number;
  /** The OID of the object's catalog. It is 0 for a property of another entry, such as its privileges. */
  readonly catalog: number;
  readonly oid: number;
  /** The kind, the schema, the name and the owner, with blanks between them. */
  readonly text: string;
  readonly needs: readonly number[];
  readonly isPostData: boolean;
}

/** Statements that are run together. */
export interface Definitions extends Pick<DroppedObject, "schema" | "closed"> {
  /** The role as which they run. Null for statements that evaluate no expression, and may need a superuser. */
  readonly owner: string | null;
  /** The privileges that the owner may lack, because a superuser created the objects, as `GRANT` takes them. */
  readonly grants: readonly string[];
  /** The objects whose code the statements may run. */
  readonly uses: readonly Address[];
  /** Foreign keys and the attaching of partitions have no expressions. */
  readonly kind: "foreign-keys" | "partitions" | "other";
  /** The statements that the superuser runs afterwards, because no owner gets a privilege on a tablespace. */
  readonly moves: readonly string[];
  readonly isBeforeRows: boolean;
  readonly sql: string;
}

export const [PG_CLASS, PG_DATABASE, PG_NAMESPACE] = [1259, 1262, 2615];
/**
 * The catalogs whose objects can have expressions: relations, types, functions, defaults, constraints, rules,
 * triggers, policies and statistics. PostgreSQL evaluates parts of an expression when it reads it.
 */
const CATALOGS_WITH_EXPRESSIONS = new Set([PG_CLASS, 1247, 1255, 2604, 2606, 2618, 2620, 3256, 3381]);
/** The most entries that run together. Each takes locks, of which a transaction can hold only so many. */
const ENTRIES_MAX = 200;

const isIndex = ({ text }: Entry) => /^(?:INDEX|CONSTRAINT) /.test(text);
const isProperty = (entry: Entry, kinds: RegExp) => entry.catalog === 0 && kinds.test(entry.text);

/** A dump of one database's schema, in a directory that is removed with the copy. */
export class SchemaDump {
  readonly #copy: QueriedDatabase;
  readonly #file: string;

  constructor(copy: QueriedDatabase, directory: string) {
    this.#copy = copy;
    this.#file = join(directory, "schema.dump");
  }

  /** Takes the dump. @returns its entries, each after those that it needs. */
  async take(database = this.#copy.name): Promise<readonly Entry[]> {
    const exclusions = [LOAD_SCHEMA, ROWS_SCHEMA].map((name) => `--exclude-schema=${name}`);
    await this.#run("pg_dump", ["-Fc", "-s", "-EUTF8", ...exclusions, "-f", this.#file], database);
    const postData = await this.#run("pg_restore", ["-l", "--section=post-data", this.#file]);
    const postDataIds = new Set(postData.match(/^\d+/gm));
    const list = await this.#run("pg_restore", ["-lv", this.#file]);
    return [...list.matchAll(/^(\d+); (\d+) (\d+) ([^\n]*)(?:\n;\tdepends on:([ \d]+))?/gm)].map(
      ([, id = "", catalog, oid, text = "", needs = ""]) => ({
        ...{ id: Number(id), catalog: Number(catalog), oid: Number(oid), text },
        needs: needs.match(/\d+/g)?.map(Number) ?? [],
        isPostData: postDataIds.has(id),
      }),
    );
  }

  /** Returns the script that creates the database with its settings and privileges, and connects to it. */
  creationOf(entries: readonly Entry[]): Promise<string> {
    const id = entries.find(({ catalog }) => catalog === PG_DATABASE)?.id ?? 0;
    return this.#restore(
      entries.filter(({ needs }) => needs.includes(id)),
      "--create",
    );
  }

  /** @param objectOf returns what the catalog says about the entry's object. */
  async definitionsOf(entries: readonly Entry[], objectOf: (entry: Entry) => DroppedObject | undefined) {
    const roles = await this.#copy.rows<{ rolname: string }>("SELECT rolname FROM pg_roles");
    const listedRoles = new Map(roles.map(({ rolname }) => [rolname.replace(/[\r\n]/g, " "), rolname]));
    type Shared = Omit<Definitions, "grants" | "moves" | "sql">;
    const groups: { key: string; shared: Shared; entries: Entry[] }[] = [];
    const byId = new Map(entries.map((entry) => [entry.id, entry]));
    // A function with a search path is not inlined. Attaching compares indexes after inlining, and would build
    // them twice unless their functions have that path again.
    const indexes = entries.filter(isIndex).flatMap((entry) => objectOf(entry)?.uses ?? []);
    const ofIndexes = {
      uses: [...new Map(indexes.map((each) => [JSON.stringify(each), each])).values()],
      closed: [],
    };
    for (const [entry, rank] of inLoadOrder(entries)) {
      const [object, isAttaching] = [objectOf(entry), isProperty(entry, /^TABLE ATTACH /)];
      const mayEvaluate = CATALOGS_WITH_EXPRESSIONS.has(entry.catalog) && !object?.isPlainTrigger;
      const owner = mayEvaluate || isAttaching ? ownerOf(entry, listedRoles) : null;
      // Foreign keys run apart, because they get privileges on the tables of others.
      const isKey = entry.text.startsWith("FK ");
      const kind = isKey ? "foreign-keys" : isAttaching ? "partitions" : "other";
      const { uses = [], closed = [] } = isAttaching ? ofIndexes : (owner !== null && object) || {};
      const [table = entry] = isAttaching ? entry.needs.flatMap((need) => byId.get(need) ?? []) : [];
      // Only what has a schema gets the owner's settings, which even an index without functions can read.
      const isPlain = kind === "other" && uses.length === 0 && !isIndex(entry);
      const schema = isPlain ? null : (objectOf(table)?.schema ?? "public");
      const shared = { owner, isBeforeRows: rank === 0, kind, schema, uses, closed } as const;
      // An entry with closed schemas runs alone, so that all that it uses exists when that is examined.
      const [key, last] = [JSON.stringify([shared, closed.length > 0 && entry.id]), groups.at(-1)];
      if (last?.key === key && last.entries.length < ENTRIES_MAX) last.entries.push(entry);
      else groups.push({ key, shared, entries: [entry] });
    }
    const definitions: Definitions[] = [];
    for (const { entries: group, shared } of groups) {
      const asOwner = shared.owner === null ? [] : ["--no-owner", "--no-tablespaces"];
      const script = await this.#restore(group, ...asOwner);
      // The script's own settings are left out, because they would turn `lock_timeout` off.
      const [, sql] = /\nSET row_security = off;\n(.*)\n--\n-- PostgreSQL database dump/s.exec(script) ?? [];
      if (sql === undefined) throw new Error("the output of pg_restore has an unknown form");
      const grants = [...new Set(group.flatMap((entry) => objectOf(entry)?.grants ?? []))];
      const moves = group.flatMap((entry) => objectOf(entry)?.move ?? []);
      definitions.push({ ...shared, grants, moves, sql });
    }
    return definitions;
  }

  #restore(entries: readonly Entry[], ...options: readonly string[]): Promise<string> {
    const list = `${this.#file}.list`;
    writeFileSync(list, entries.map(({ id }) => `${id};\n`).join(""));
    return this.#run("pg_restore", ["-L", list, ...options, "-f", "-", this.#file]);
  }

  async #run(program: string, options: readonly string[], database = this.#copy.name): Promise<string> {
    const { binDirectory, socket, signal } = this.#copy.server;
    const result = await runProgram({
      ...{ command: [join(binDirectory, program), ...options], signal, keepsAllOutput: true },
      environment: socket === null ? {} : superuserEnvironment({ kind: "superuser", socket, database }),
    });
    if (!result.ok) throw new Error(result.error.message);
    return result.value.stdout;
  }
}

/**
 * Returns the wanted entries, with the dropped objects that they need, those that went with them, and the
 * properties of all these.
 * @param schemas the schemas that come back, with their extensions. The dump has no entries for `public` and for the objects of
 * extensions, so their properties are chosen by the schema.
 */
export function withDependencies(
  entries: readonly Entry[],
  dropped: readonly Entry[],
  wanted: readonly Entry[],
  schemas: readonly DroppedSchema[],
): readonly Entry[] {
  const droppedById = new Map(dropped.map((entry) => [entry.id, entry]));
  const [chosen, family] = [new Set(wanted.map(({ id }) => id)), new Set(wanted.map(({ id }) => id))];
  const extensions = new Set(schemas.flatMap((schema) => schema.extensions));
  for (const { id, oid, text } of dropped)
    if (text.startsWith("EXTENSION ") && extensions.has(oid)) chosen.add(id);
  for (const id of chosen)
    for (const need of droppedById.get(id)?.needs ?? []) if (droppedById.has(need)) chosen.add(need);
  const listed = new Set(entries.map(({ id }) => id));
  const isInSchemas = (text: string) =>
    schemas.some(({ name }) => text.replace(/^(?:ACL|COMMENT) (?:- SCHEMA )?/, "").startsWith(`${name} `));
  for (const { id, catalog, needs, text } of entries) {
    const belongs = needs.some((need) =>
      catalog === 0
        ? chosen.has(need) || (!listed.has(need) && isInSchemas(text))
        : droppedById.has(id) && family.has(need),
    );
    if (belongs && needs.every((need) => chosen.has(need) || !droppedById.has(need)))
      for (const set of [chosen, family]) set.add(id);
  }
  return entries.filter(({ id }) => chosen.has(id));
}

/**
 * Sorts the entries, and returns each with its rank, of which 0 precedes the rows. Unlike in a dump, a
 * partition is attached after it has its indexes, because a parent that still exists would otherwise create
 * them too. That attaches the indexes as well. Schemas are created separately.
 */
function inLoadOrder(entries: readonly Entry[]): readonly (readonly [Entry, number])[] {
  const lastIndexAt = entries.findLastIndex(isIndex);
  const rankOf = (entry: Entry, at: number): number => {
    if (entry.catalog !== 0) return !entry.isPostData ? 0 : at <= lastIndexAt ? 1 : 3;
    return isProperty(entry, /^TABLE ATTACH /) ? 2 : 4;
  };
  return entries
    .map((entry, at) => [entry, rankOf(entry, at)] as const)
    .filter(([entry]) => entry.catalog !== PG_NAMESPACE && !isProperty(entry, /^INDEX ATTACH /))
    .sort(([, one], [, other]) => one - other);
}

/** Returns the role whose name ends the entry. Names may have blanks, so the longest one counts. */
function ownerOf({ text }: Entry, listedRoles: ReadonlyMap<string, string>): string {
  const words = text.split(" ");
  const [owner] = words.flatMap((_, at) => listedRoles.get(words.slice(at).join(" ")) ?? []);
  if (owner === undefined) throw new Error(`the owner of ${text} is not known`);
  return owner;
}
