/**
 * Finds unlogged relations by their files. Only an unlogged relation has a file that ends with `_init`. So
 * the files show which databases have any, without a session in each database.
 */

/** An SQL condition on `pg_database AS db` that is true if the database has an unlogged relation. */
export const HAS_UNLOGGED = `EXISTS (
  SELECT FROM (
    SELECT 'base' UNION ALL
    SELECT format('pg_tblspc/%s/%s', space, version)
      FROM pg_ls_dir('pg_tblspc') AS space, pg_ls_dir('pg_tblspc/' || space, true, false) AS version WHERE version ~ '^PG_'
  ) AS places (place), pg_ls_dir(place || '/' || db.oid, true, false) AS file WHERE file ~ '_init$')`;

/**
 * Checks whether any database has an unlogged relation. It reads the data directory, so the server need not
 * run.
 */
export async function hasUnlogged(dataDirectory: string): Promise<boolean> {
  for (const pattern of ["base/*/*_init", "pg_tblspc/*/PG_*/*/*_init"])
    for await (const _file of new Bun.Glob(pattern).scan({ cwd: dataDirectory, followSymlinks: true }))
      return true;
  return false;
}
