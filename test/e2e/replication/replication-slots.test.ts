/** A backup tool receives WAL through a declared slot, and goes on with the next primary: no file is missing, and no slot stays behind. */
import { expect } from "bun:test";
import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { SlotsDocument } from "../../../src/api/replication/slot-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const SLOT = "nightly_backup";
const SEGMENT = /^[0-9A-F]{24}$/;

const listed = async (life: ClusterLife) =>
  JSON.parse(await life.command("slot", "list", "--output", "json")) as SlotsDocument;

const untilAllReady = (life: ClusterLife) =>
  life.until("every member has its slots", async () => {
    const slots = await listed(life);
    return slots.length > 0 && slots.every(({ members }) => members.every(({ isReady }) => isReady));
  });

const slotsOn = (life: ClusterLife, member: LocalMember) =>
  life.sql(member, "SELECT string_agg(slot_name, ',') FROM pg_replication_slots");

/** As many segments as it takes for those without a slot to be removed. */
async function fill(life: ClusterLife): Promise<void> {
  const primary = await life.primary();
  for (let count = 0; count < 8; count += 1)
    await life.sql(primary, "SELECT pg_logical_emit_message(false, 'x', 'x'); SELECT pg_switch_wal()");
  await life.sql(primary, "CHECKPOINT");
}

/** All that the primary has by now. */
async function receive(life: ClusterLife, directory: string): Promise<readonly string[]> {
  const primary = await life.primary();
  const end = await life.sql(primary, "SELECT pg_current_wal_flush_lsn()");
  const { socketDirectory, postgresPort } = primary;
  const place = ["-h", socketDirectory, "-p", String(postgresPort), "-U", "postgres", "-w"];
  const tool = [join(life.binDirectory, "pg_receivewal"), "-D", directory, "-S", SLOT, "-n", "-E", end];
  const run = Bun.spawn([...tool, ...place], { env: bareEnvironment(), stdout: "pipe", stderr: "pipe" });
  const [exitCode, errors] = await Promise.all([run.exited, run.stderr.text()]);
  // It also says there that the last file is not complete.
  expect({ exitCode, errors: exitCode === 0 ? "" : errors }).toEqual({ exitCode: 0, errors: "" });
  return readdirSync(directory)
    .filter((name) => SEGMENT.test(name))
    .sort();
}

/** The numbers of the segments, whatever their timeline. */
const numbersOf = (files: readonly string[]) =>
  [...new Set(files.map((name) => Number.parseInt(name.slice(16), 16)))].sort((a, b) => a - b);

const untilSlotCount = (life: ClusterLife, members: readonly LocalMember[], count: number) =>
  life.until(`each has ${count} slots`, async () => {
    const counts = await Promise.all(
      members.map((member) => life.sql(member, "SELECT count(*) FROM pg_replication_slots")),
    );
    return counts.every((each) => each === String(count));
  });

/** One standby, and all other members. */
async function oneStandby(life: ClusterLife): Promise<readonly [LocalMember, readonly LocalMember[]]> {
  const [standby] = await life.standbys();
  if (standby === undefined) throw new Error("there is no standby");
  return [standby, life.cluster.members.filter((member) => member !== standby)];
}

describeLife(
  "replication slots",
  () => makeCluster(3),
  (part) => {
    part("a backup tool goes on with the next primary, and misses nothing", async (life) => {
      await life.bringUp("slots");
      await life.command("topology", "set", "--member-slots", "no");
      await life.command("config", "set", "wal_keep_size=0", "max_wal_size=32MB", "min_wal_size=32MB");
      await life.command("slot", "add", SLOT);
      const directory = join(life.cluster.root, "received");
      mkdirSync(directory);
      await receive(life, directory);
      await untilAllReady(life);
      await fill(life);
      const former = await life.primary();
      await life.command("switchover");
      await life.untilWhole();
      expect((await life.primary()).name).not.toBe(former.name);
      await fill(life);
      const numbers = numbersOf(await receive(life, directory));
      expect(numbers.length).toBeGreaterThan(12);
      expect(numbers).toEqual(numbers.map((_, at) => (numbers[0] ?? 0) + at));
    });

    part("standbys, and the former primary, keep no more WAL than the primary does", async (life) => {
      const positions = async () => {
        const [slot] = await listed(life);
        return new Set(slot?.members.map(({ position }) => position));
      };
      await life.until("all slots are at the same position", async () => (await positions()).size === 1);
    });

    part("a slot that is no longer declared is gone from every member", async (life) => {
      await life.command("slot", "remove", SLOT);
      await life.until("nobody has it", async () => {
        const left = await Promise.all(life.cluster.members.map((member) => slotsOn(life, member)));
        return left.every((names) => names === "") && (await listed(life)).length === 0;
      });
    });

    part("a slot that somebody made by hand is taken over", async (life) => {
      const primary = await life.primary();
      await life.sql(primary, "SELECT pg_create_physical_replication_slot('by_hand', true)");
      await life.command("slot", "add", "by_hand");
      await life.until("every member has it", async () => {
        const left = await Promise.all(life.cluster.members.map((member) => slotsOn(life, member)));
        return left.every((names) => names === "by_hand");
      });
    });

    part(
      "slots for members spare a standby the clone, although the primary changed while it was away",
      async (life) => {
        await life.command("slot", "remove", "by_hand");
        await untilSlotCount(life, life.cluster.members, 0);
        await life.startWriting();
        await life.command("topology", "set", "--member-slots", "yes");
        await untilAllReady(life);
        // No disk has room to raise the value beside such a max_wal_size, so only the slots keep WAL.
        await life.command("config", "set", "wal_keep_size=0", "max_wal_size=1000TB");
        const [away] = await oneStandby(life);
        const clones = life.countEvents(away, "supervisor.clone.started");
        await life.command("member", "stop", away.name);
        await fill(life);
        await life.command("switchover");
        await fill(life);
        await life.until("the list shows for whom WAL is kept", async () =>
          regex`${wording("slot-commands-for", away.name)} .* MB`.test(await life.command("slot", "list")),
        );
        await life.command("member", "start", away.name);
        await life.until("no slot keeps a megabyte", async () =>
          (await listed(life)).every(({ members }) =>
            members.every(({ keptBytes }) => keptBytes !== null && keptBytes < 2 ** 20),
          ),
        );
        expect(life.countEvents(away, "supervisor.clone.started")).toBe(clones);
      },
    );

    part(
      "they keep no more than max_slot_wal_keep_size, and are there again after the clone",
      async (life) => {
        await life.command("config", "set", "max_slot_wal_keep_size=64MB");
        await life.untilWhole();
        const [away, others] = await oneStandby(life);
        const clones = life.countEvents(away, "supervisor.clone.started");
        await life.cluster.killEverything(away);
        for (let count = 0; count < 3; count += 1) {
          await fill(life);
          await life.untilWritesGoOn();
        }
        await untilSlotCount(life, [await life.primary()], others.length - 1);
        await life.cluster.start(away);
        await life.until(
          "it is cloned",
          async () => life.countEvents(away, "supervisor.clone.started") > clones,
        );
        await life.untilWhole();
        await untilAllReady(life);
        await life.expectNothingLost();
        await life.ledger.stop();
      },
    );

    part("they go with their member, and with the setting", async (life) => {
      const [leaving, others] = await oneStandby(life);
      await life.command("member", "remove", leaving.name, "--yes");
      await untilSlotCount(life, others, 1);
      await life.command("topology", "set", "--member-slots", "no");
      await untilSlotCount(life, others, 0);
    });
  },
);
