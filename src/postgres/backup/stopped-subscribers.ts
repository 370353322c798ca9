/** Finds the subscribers that still have the rows which a load inserts, and that would therefore stop. */
import { quoteSqlLiteral } from "../quote-sql.ts";
import type { QueriedDatabase } from "./ask-catalog.ts";
import type { TableRows } from "./find-removed.ts";

/**
 * Returns each table whose rows a publication would send again, because it has not sent their removal. No
 * publication sends a drop. One that names a dropped table gets it back only after the rows, and sends none.
 * One that publishes a partition as its root sends only the root's `TRUNCATE`, and the files do not show which it was.
 */
export async function republishedTables(live: QueriedDatabase, tables: readonly TableRows[]) {
  const loaded = tables
    .filter(({ isUnlogged }) => !isUnlogged)
    .map(({ oid, name, schema, isDropped, isTruncated = false }) => ({
      oid,
      name,
      schema,
      isDropped,
      isTruncated,
    }));
  const found = await live.rows<{ name: string; publications: string }>(`
    WITH published AS MATERIALIZED (
      SELECT pubname, format('%I.%I', schemaname, tablename)::regclass AS relation FROM pg_publication_tables
      WHERE pubname IN (SELECT pubname FROM pg_publication WHERE pubviaroot OR NOT (pubdelete AND pubtruncate)))
    SELECT name, string_agg(quote_ident(pubname), ', ' ORDER BY pubname) AS publications
    FROM json_to_recordset(${quoteSqlLiteral(JSON.stringify(loaded))}) AS loaded (oid oid, name text, schema text, "isDropped" boolean, "isTruncated" boolean), pg_publication
    WHERE pubinsert AND CASE
      WHEN "isDropped" THEN puballtables OR EXISTS (SELECT FROM pg_publication_namespace WHERE pnpubid = pg_publication.oid AND pnnspid = to_regnamespace(schema))
      ELSE pubname IN (
        SELECT pubname FROM published WHERE (relation = loaded.oid OR relation IN (SELECT pg_partition_ancestors(loaded.oid)))
          AND NOT CASE WHEN "isTruncated" THEN pubtruncate AND relation = loaded.oid ELSE pubdelete END) END
    GROUP BY name ORDER BY name`);
  return found.map(({ name, publications }) => `${name}, in the publication ${publications}`);
}

/** Returns the slots of the database's subscribers. A slot does not say which publications it is read for. */
export async function subscriberSlots(live: QueriedDatabase): Promise<string[]> {
  const slots = await live.rows<{ slot_name: string }>(
    "SELECT slot_name FROM pg_replication_slots WHERE database = current_database() AND plugin = 'pgoutput' ORDER BY 1",
  );
  return slots.map(({ slot_name }) => slot_name);
}
