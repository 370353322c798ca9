/** `guacamole backup rehearse` in a whole cluster, with both tools. */
import { expect } from "bun:test";
import { existsSync } from "node:fs";
import type { OperationDocument } from "../../../src/api/http/operation-document.ts";
import { BACKUP_TOOLS } from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { regex, wording } from "../../support/wording/wording.ts";

async function rehearse(life: ClusterLife, ...args: readonly string[]): Promise<OperationDocument> {
  return JSON.parse(await life.command("backup", "rehearse", ...args, "--output", "json"));
}

async function refusal(life: ClusterLife, ...args: readonly string[]): Promise<string> {
  const { exitCode, stderr } = await life.ask(await life.primary(), "backup", "rehearse", ...args);
  expect(exitCode).not.toBe(0);
  return stderr;
}

const show = async (life: ClusterLife, id: string): Promise<OperationDocument> =>
  JSON.parse(await life.command("operation", "show", id, "--output", "json"));

async function lastLine(life: ClusterLife, { id }: OperationDocument): Promise<string> {
  await life.until("the rehearsal has ended", async () => (await show(life, id)).status !== "running");
  for (const { dataDirectory } of life.cluster.members)
    expect(existsSync(`${dataDirectory}.guacamole-rehearsal`)).toBe(false);
  const { status, log } = await show(life, id);
  return `${status}: ${log.at(-1)?.message}`;
}

for (const tool of BACKUP_TOOLS)
  describeLife(
    `rehearsals with ${tool.name}`,
    tool.makeCluster,
    (part) => {
      part("are refused without an archive, and without a backup", async (life) => {
        await life.bringUp();
        expect(await refusal(life)).toContain("restore_command");
        await tool.setUp(life);
        expect(await refusal(life)).toContain(wording("no-of-this-cluster-is-seen-by", "backup"));
        await tool.backUp(life);
        expect(await refusal(life, "--backup", "other")).toContain(
          wording("no-of-this-cluster", wording("wanted-backup", "other")),
        );
      });

      part("succeed on a standby's host, and name what they have checked", async (life) => {
        await life.startWriting();
        const operation = await rehearse(life);
        expect(operation.member).not.toBe((await life.primary()).name);
        expect(await lastLine(life, operation)).toMatch(
          regex`^succeeded: .* ${wording("restore-point")} .* ${wording("by-pg-amcheck")}$`,
        );
      });

      part("are cancelled", async (life) => {
        const operation = await rehearse(life, "--no-wait");
        await life.command("operation", "cancel", operation.id);
        // The leader ends the operation itself if the host has not begun it yet.
        expect(await lastLine(life, operation)).toMatch(
          regex`^failed: (?:${wording("it-was-cancelled")}|${wording("follow-host-operation-it-was-cancelled")})$`,
        );
      });

      part("end through a failover, and the next one follows the new timeline", async (life) => {
        const former = await life.primary();
        const operation = await rehearse(life, "--no-wait");
        life.cluster.killPostmaster(former);
        await life.successorOf(former);
        await life.untilWhole();
        expect(await lastLine(life, operation)).toMatch(
          regex`^succeeded|${wording("left-its-restore-point-behind")}`,
        );
        const wal = await life.sql(await life.primary(), "SELECT pg_walfile_name(pg_current_wal_lsn())");
        expect(await lastLine(life, await rehearse(life))).toContain(
          wording("supervisor-was-recovered-to-restore-point", Number.parseInt(wal.slice(0, 8), 16)),
        );
        await life.expectNothingLost();
      });
    },
    tool.refusal,
  );
