/** Says what ends with `guacamole release`, from what the cluster and the host have. */
import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import { isRetentionSlot } from "../../cluster/replication/retention-slots.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { MemberConfig } from "../../config/config.ts";
import type { StatePaths } from "../../supervisor/state-directory.ts";

/** @param state is null on a removed member, whose cluster goes on without this server. */
export function whatEnds(
  { pooler, hooks, notify }: MemberConfig,
  state: ClusterState | null,
  { parameters = {}, port }: ManagedSettings,
  { dataDirectory, certificateFile, memberCertificateFile, ownTlsFile }: StatePaths,
): readonly string[] {
  const { backups, declared, durability } = state?.spec ?? {};
  const archives =
    (parameters["archive_mode"] ?? "off") !== "off" ? (parameters["archive_command"] ?? "") : "";
  const slots = readdirSync(join(dataDirectory, "pg_replslot")).filter(
    (name) => !isRetentionSlot(name) && !name.endsWith(".tmp"),
  );
  const expiryOf = (file: string) =>
    new Date(new X509Certificate(readFileSync(file)).validTo).toISOString().slice(0, 10);
  return [
    "Failover and the health checks end.",
    durability?.mode === "quorum" && state?.members.length !== 1 && "Commits wait for no standby.",
    pooler !== null && `The pooler's port ${pooler.listen.port} is closed: connect to port ${port}.`,
    backups?.schedule !== undefined && "Scheduled backups end.",
    backups?.rehearsal?.schedule !== undefined && "Restore tests end.",
    backups?.retention !== undefined && "Old backups are not removed.",
    archives !== "" && "A primary goes on archiving WAL, and guacamole removes none of it.",
    archives.includes("pgbackrest") &&
      `For your own backups, pgBackRest needs pg1-path=${dataDirectory} and pg1-port=${port} in its stanza's section.`,
    declared !== undefined && "Declared roles and databases stay, but changes to them are not reverted.",
    slots.length > 0 && `An unused replication slot fills the disk until you drop it: ${slots.join(", ")}.`,
    (hooks !== null || notify !== null) && "No hook runs, and no notification is sent.",
    `server.crt is not renewed, and expires on ${expiryOf(certificateFile)}.`,
    existsSync(ownTlsFile) && `member.crt is not renewed, and expires on ${expiryOf(memberCertificateFile)}.`,
  ].filter((each) => each !== false);
}
