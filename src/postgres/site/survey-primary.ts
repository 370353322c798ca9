import { parseJson } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { STANDBY_LIMITS } from "../../cluster/parameters/parameter-rules.ts";
import { megabytesOf } from "../../cluster/parameters/wal-sizes.ts";
import { REWIND_FUNCTIONS, type SourceFacts } from "../../cluster/site/source-facts.ts";
import type { ReplicationConnection } from "../conninfo.ts";
import { askByReplicationProtocol, askBySql } from "./remote-psql.ts";

const SURVEY_MS_MAX = 4_000;
const SETTINGS_MAX = 100;

const CATALOG_SCRIPT = `
  SELECT EXISTS (SELECT FROM pg_roles WHERE rolname = '${REPLICATION_ROLE}' AND rolcanlogin AND rolreplication);
  SELECT EXISTS (SELECT FROM pg_roles WHERE rolname = 'postgres' AND rolcanlogin AND rolsuper);
  SELECT ${REWIND_FUNCTIONS.map((signature) => `has_function_privilege('${signature}', 'execute')`).join(" AND ")};
  SELECT coalesce(jsonb_agg(place), '[]') FROM pg_tablespace, pg_tablespace_location(oid) AS place WHERE place LIKE '/%';
  SELECT lower(name) FROM pg_settings WHERE source IN ('configuration file', 'command line') AND setting <> boot_val
    ORDER BY 1 LIMIT ${SETTINGS_MAX};`;

/**
 * Queries a source's primary for the facts that decide whether this cluster can replicate from it. The error
 * is a message for users.
 */
export async function surveyPrimary(
  binDirectory: string,
  server: ReplicationConnection,
): Promise<Result<Omit<SourceFacts, "hasPrograms" | "unwritable">, string>> {
  const remote = { binDirectory, server, signal: AbortSignal.timeout(SURVEY_MS_MAX) };
  const slot = server.outside?.slot;
  const showCommands = ["data_checksums", "wal_log_hints", "wal_segment_size", ...STANDBY_LIMITS].map(
    (name) => `SHOW ${name}`,
  );
  const [replicationAnswer, sqlAnswer] = await Promise.all([
    askByReplicationProtocol(remote, [
      ...showCommands,
      ...(slot === undefined ? [] : [`READ_REPLICATION_SLOT "${slot}"`]),
    ]),
    askBySql(remote, CATALOG_SCRIPT),
  ]);
  const failure = !replicationAnswer.ok
    ? replicationAnswer.error
    : !sqlAnswer.ok && sqlAnswer.error.wasCancelled
      ? sqlAnswer.error
      : null;
  if (failure !== null || !replicationAnswer.ok)
    return err(
      `${server.host}:${server.port} cannot be queried: ${failure?.wasCancelled === true ? "no answer in time" : failure?.why}`,
    );
  const [version, checksums, hints, segment = "", ...rest] = replicationAnswer.value.lines;
  const segmentMb = megabytesOf(segment);
  const [replicator, superuser, rewind, tablespaces = "[]", ...settings] = sqlAnswer.ok
    ? sqlAnswer.value.lines
    : [];
  return ok({
    major: Math.floor(Number(version) / 10_000),
    limits: Object.fromEntries(
      STANDBY_LIMITS.map((name, at) => [name, Number(rest[at])]),
    ) as SourceFacts["limits"],
    ...(segmentMb === null ? {} : { segmentMb }),
    logsHints: checksums === "on" || hints === "on",
    hasSlot: slot === undefined ? null : rest.at(-1)?.startsWith("physical|") === true,
    catalog: sqlAnswer.ok
      ? {
          hasReplicator: replicator === "t",
          hasSuperuser: superuser === "t",
          mayRewind: rewind === "t",
          tablespaces: parseJson(tablespaces) as readonly string[],
          settings,
        }
      : null,
  });
}
