/** One member is one disk: what becomes of a host that was copied, and of one that was set back to a snapshot. */
import { expect } from "bun:test";
import { readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import {
  type ClusterLife,
  describeLife,
  makeCluster,
  socketOf,
  stateDirectoryOf,
} from "../../support/cluster-life.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { guacamole } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const EXIT_REMOVED = 77;

/** A standby that does not lead. */
async function aStandby(life: ClusterLife): Promise<LocalMember> {
  const { raft } = await life.seen("there is a leader", (seen) => seen.raft.leader !== null);
  const standby = (await life.standbys()).find(({ name }) => name !== raft.leader);
  if (standby === undefined) throw new Error("of two standbys one does not lead");
  return standby;
}

function copyDisk(from: string, to: string): void {
  const { exitCode, stderr } = Bun.spawnSync(["cp", "-a", from, to]);
  if (exitCode !== 0) throw new Error(stderr.toString());
}

/** A stopped member's whole host, with addresses of its own. */
function copyHost(member: LocalMember): LocalMember {
  const { directory, apiPort, peerPort, postgresPort } = member;
  const copy = `${directory}-copy`;
  copyDisk(directory, copy);
  const there = (path: string) => path.replace(directory, copy);
  const config = [apiPort, peerPort, postgresPort].reduce(
    (text, port) => text.replaceAll(`:${port}"`, `:${nextPort()}"`),
    readFileSync(member.configPath, "utf8").replaceAll(`${directory}/`, `${copy}/`),
  );
  writeFileSync(there(member.configPath), config);
  return {
    ...member,
    directory: copy,
    configPath: there(member.configPath),
    logPath: there(member.logPath),
    dataDirectory: there(member.dataDirectory),
    socketDirectory: there(member.socketDirectory),
    process: null,
  };
}

/** By whoever led. */
const departuresNoted = (life: ClusterLife) =>
  life.cluster.members.reduce(
    (sum, { logPath }) => sum + readFileSync(logPath, "utf8").split("departure-noted").length - 1,
    0,
  );

const postgresLogSize = (member: LocalMember) =>
  statSync(join(stateDirectoryOf(member), "postgresql.log")).size;

/** It is started, and ends by itself. @returns what it said. */
async function refusal(life: ClusterLife, member: LocalMember): Promise<string> {
  const before = statSync(member.logPath).size;
  await life.cluster.start(member).catch(() => undefined);
  expect(await member.process?.exited).toBe(EXIT_REMOVED);
  member.process = null;
  return readFileSync(member.logPath, "utf8").slice(before);
}

describeLife(
  "hosts that are copied or set back",
  () => makeCluster(3),
  (part) => {
    part("a cluster writes", async (life) => {
      await life.bringUp();
      await life.startWriting();
    });

    part("the copy of a host ends before its PostgreSQL starts, and says why", async (life) => {
      const original = await aStandby(life);
      await life.cluster.killEverything(original);
      const copy = copyHost(original);
      await life.cluster.start(original);
      await life.untilWhole();
      const logged = postgresLogSize(copy);
      expect(await refusal(life, copy)).toContain(wording("already-runs-on-another-host"));
      expect(postgresLogSize(copy)).toBe(logged);
      await life.untilWhole();
      await life.untilWritesGoOn();
    });

    part(
      "a host that was set back is refused each time, and joins again as its message says",
      async (life) => {
        const host = await aStandby(life);
        const snapshot = `${host.directory}-snapshot`;
        await life.cluster.killEverything(host);
        copyDisk(host.directory, snapshot);
        await life.cluster.start(host);
        await life.untilWhole();
        const primary = await life.primary();
        expect(await life.ask(primary, "role", "set", "later")).toMatchObject({ exitCode: 0 });
        await life.untilWhole();
        const noted = departuresNoted(life);
        await life.cluster.killEverything(host);
        await life.until("the departure is noted", async () => departuresNoted(life) > noted);
        await life.untilWritesGoOn();
        rmSync(host.directory, { recursive: true });
        renameSync(snapshot, host.directory);
        expect(await refusal(life, host)).toContain(wording("set-back-to-older-state"));
        // Whoever leads next has seen nothing of this host.
        const { raft } = await life.seen("there is a leader", (seen) => seen.raft.leader !== null);
        const leader = life.cluster.member(raft.leader ?? "");
        await life.cluster.killMemberProcess(leader);
        await life.cluster.start(leader);
        await life.seen(
          "there is another term",
          (seen) => seen.raft.leader !== null && seen.raft.term > raft.term,
        );
        const said = await refusal(life, host);
        expect(said).toContain(`guacamole member replace ${host.name}`);

        const made = await life.ask(primary, "member", "replace", host.name);
        const [, token = "", address = ""] =
          /GUACAMOLE_JOIN_TOKEN=(\S+) guacamole join (\S+)/.exec(made.stdout) ?? [];
        const dataDir = join(host.directory, "member");
        for (const name of readdirSync(dataDir)) rmSync(join(dataDir, name), { recursive: true });
        await life.cluster.start(host);
        const joined = await guacamole("join", address, "--token", token, "--socket", socketOf(host));
        expect(joined).toMatchObject({ exitCode: 0 });
        await life.untilWhole();
        await life.untilWritesGoOn();
        await life.expectNothingLost();
      },
    );
  },
);
