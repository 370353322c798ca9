/** The host of a restore is lost before another member has its data (`roadmap/0020-restores.md`). */
import { expect } from "bun:test";
import type { OperationDocument } from "../../../src/api/http/operation-document.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { wording } from "../../support/wording/wording.ts";

const ROWS = "select count(*) from ledger";

describeLife("a restored host that is lost", OWN_BACKUPS.makeCluster, (part) => {
  part("leaves the old data to an operator, and its timelines to nobody (F18, F19, R9)", async (life) => {
    await life.bringUp();
    await OWN_BACKUPS.setUp(life);
    const former = await life.primary();
    await life.sql(former, "create table ledger as select generate_series(1, 10) as entry");
    await life.command("backup", "create");
    await life.sql(former, "select pg_create_restore_point('before')");
    await life.sql(former, "delete from ledger");
    const { lost, other, timeline } = await restoreAndLose(life);

    const { stderr } = await life.ask(other, "failover", "--accept-loss");
    expect(stderr).toContain(wording("restore-and-all"));
    const [, token = ""] = /add --accept-loss (\S+)/.exec(stderr) ?? [];
    // It ends only when the other standby has followed across the skipped numbers, since a clone would take hours.
    await run(life, other, "failover", "--accept-loss", token);
    expect(await life.sql(await life.successorOf(lost), ROWS)).toBe("0");
    await run(life, other, "topology", "set", "--clone-rate-max", "1GB", "--yes");
    await life.cluster.start(lost);
    expect((await life.untilWhole()).reign?.timeline).toBe(timeline + 1);
    await life.seen("the archive has caught up", (seen) => seen.archive?.waitingFiles === 0);
    expect((await adoptions(life, other)).map(({ status }) => status)).toEqual(["failed"]);
    await life.command("restore", "forget", lost.name, "--yes");
  });

  part("can be replaced by the same restore on another member", async (life) => {
    const { lost, other, timeline } = await restoreAndLose(life);
    await run(life, other, "topology", "set", "--clone-rate-max", "1GB", "--yes");
    await run(life, other, ...RESTORE, other.name, "--yes");
    expect(await life.sql(other, ROWS)).toBe("10");
    await life.cluster.start(lost);
    expect((await life.untilWhole()).reign?.timeline).toBeGreaterThan(timeline);
    await life.seen("no operation runs", ({ runningOperations }) => runningOperations.length === 0);
  });
});

const RESTORE = ["restore", "begin", "--to-name", "before", "--member"];

interface Loss {
  readonly lost: LocalMember;
  readonly other: LocalMember;
  /** Of the lost primary. */
  readonly timeline: number;
}

async function restoreAndLose(life: ClusterLife): Promise<Loss> {
  const [lost, other] = (await life.standbys()) as [LocalMember, LocalMember];
  await life.command(...RESTORE, lost.name, "--only-recover");
  await life.command("topology", "set", "--clone-rate-max", "32kB", "--yes");
  await other.api.post("/v1/restore/adopt", { member: lost.name });
  await life.until("one member has it", async () =>
    (await adoptions(life, other)).some(({ phase, status }) => phase === "cloning" && status === "running"),
  );
  const { reign } = await life.now();
  await life.cluster.killEverything(lost);
  const { decision } = await life.seen(
    "the leader holds",
    (seen) => seen.decision?.reason === "restored-data-missing" && seen.decision.wayOut !== null,
  );
  expect(decision?.wayOut).toContain("'guacamole restore begin --member NAME'");
  return { lost, other, timeline: reign?.timeline ?? Number.NaN };
}

async function run(life: ClusterLife, asked: LocalMember, ...words: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await life.ask(asked, ...words);
  expect(exitCode, stderr).toBe(0);
}

async function adoptions(life: ClusterLife, asked: LocalMember): Promise<readonly OperationDocument[]> {
  const { stdout } = await life.ask(asked, "operation", "list", "-o", "json");
  return (JSON.parse(stdout) as OperationDocument[]).filter(({ kind }) => kind === "restore-adopt");
}
