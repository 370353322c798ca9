/** Finds the ports and directories that a member shares with the other clusters on its host. */
import { resolve } from "node:path";
import { pathsIn } from "../supervisor/former-service/foreign-files.ts";
import { isSameListener, type MemberConfig } from "./config.ts";
import { CLUSTERS_DIRECTORY, DEFAULT_CONFIG_PATH, instanceOf, loadMemberConfig } from "./config-file.ts";

/** Returns the files of this host's clusters. The first is the default file, even if that does not exist. */
export function clusterFiles(): readonly string[] {
  return [DEFAULT_CONFIG_PATH, ...pathsIn(CLUSTERS_DIRECTORY).filter((file) => instanceOf(file) !== null)];
}

/**
 * Returns a sentence for each conflict with another cluster's file. A file that no unit reads has none,
 * because it may be the next version of one of them. An invalid file is skipped, because it starts nothing.
 */
export function conflictsWithNeighbours(config: MemberConfig, configPath: string | null): readonly string[] {
  const own = resolve(configPath ?? DEFAULT_CONFIG_PATH);
  const files = clusterFiles();
  return (files.includes(own) ? files : []).flatMap((file) => {
    const other = file === own ? null : loadMemberConfig(file, {});
    return (other?.ok ? sharedBy(config, other.value) : []).map((what) => `${what} is also used by ${file}`);
  });
}

/** Names each setting of `own` that collides with one of `other`. */
export function sharedBy(own: MemberConfig, other: MemberConfig): readonly string[] {
  const ports = listenersOf(own).filter(([, one]) =>
    listenersOf(other).some(([, two]) => isSameListener(one, two)),
  );
  const isNested = (one: string, two: string) => `${one}/`.startsWith(`${two}/`) || two.startsWith(`${one}/`);
  const places = placesOf(own).filter(([, one]) => placesOf(other).some(([, two]) => isNested(one, two)));
  return [
    ...ports.map(([key, { port }]) => `port ${port} (${key})`),
    ...places.map(([key, place]) => `${place} (${key})`),
  ];
}

function listenersOf({ api, peer, postgres, pooler, certificateListen, healthListen }: MemberConfig) {
  return entriesOf({
    "api.listen": api.listen,
    "peer.listen": peer.listen,
    "postgres.listen": postgres?.listen,
    "pooler.listen": pooler?.listen,
    "api.certificate-listen": certificateListen,
    "api.health-listen": healthListen,
  });
}

function placesOf({ dataDir, postgres, supervisorSocket, watchdog }: MemberConfig) {
  const tool = postgres?.backupTool;
  return entriesOf({
    "data-dir": dataDir,
    "postgres.data-dir": postgres?.dataDir,
    // Two servers on different addresses still collide in the Unix socket, whose name has only the port.
    "postgres.socket-dir": postgres && `${postgres.socketDir}/.s.PGSQL.${postgres.listen.port}`,
    "postgres.backup-dir": tool?.kind === "pg_basebackup" ? tool.directory : null,
    "backup.wal-dir": tool?.kind === "pg_basebackup" ? tool.walDirectory : null,
    "backup.stanza": tool?.kind === "pgbackrest" ? tool.stanza : null,
    "supervisor.socket": supervisorSocket,
    "watchdog.device": watchdog.mode === "off" ? null : watchdog.device,
  });
}

function entriesOf<T>(values: Readonly<Record<string, T | null | undefined>>): (readonly [string, T])[] {
  return Object.entries(values).flatMap(([key, value]) => (value == null ? [] : [[key, value] as const]));
}
