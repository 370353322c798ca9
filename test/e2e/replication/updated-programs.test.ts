/** PostgreSQL is updated under running servers, to a build whose WAL receiver library the old build cannot load. */
import { afterAll, expect } from "bun:test";
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { processOf } from "../../support/postgres/torn-records.ts";

/** Debian's build finds its libraries relative to its executable, and conda-forge's does not. */
const REAL = postgresMajors().findLast(({ binDirectory }) => binDirectory.startsWith("/usr/lib/postgresql/"));
const ROOT = mkdtempSync("/tmp/gcm-updated-");
const PREFIX = join(ROOT, `usr/lib/postgresql/${REAL?.major}`);
const [SERVER, LIBRARY] = [join(PREFIX, "bin/postgres"), join(PREFIX, "lib/libpqwalreceiver.so")];
afterAll(() => rmSync(ROOT, { recursive: true }));

/** Replaces a file as a package manager does. */
function install(path: string, edit = (content: string) => content): void {
  writeFileSync(`${path}.new`, edit(readFileSync(path, "latin1")), { encoding: "latin1", mode: 0o755 });
  renameSync(`${path}.new`, path);
}

/** The installation consists of symbolic links, except for its executable. */
function makeClusterOnOwnInstallation() {
  const real = REAL ?? expect.unreachable();
  chmodSync(ROOT, 0o755);
  mkdirSync(dirname(PREFIX), { recursive: true });
  expect(Bun.spawnSync(["cp", "-rs", dirname(real.binDirectory), PREFIX]).exitCode).toBe(0);
  symlinkSync("/usr/share", join(ROOT, "usr/share"));
  install(SERVER);
  return makeCluster(3, { ...real, binDirectory: dirname(SERVER) });
}

/** The symbol keeps its place in the ELF hash table: one more in a letter is worth 33 less in the next. */
const withRenamedSymbol = (content: string) =>
  content.replaceAll("WalReceiverFunctions", "WalReceiverGTnctions");

const postmastersOf = (life: ClusterLife) =>
  life.cluster.members.map((each) => life.cluster.postmasterPid(each));

function untilAllStream(life: ClusterLife) {
  return life.seen("all standbys are synchronous", ({ members }) =>
    members.every(
      ({ role, state, isInCohort }) => role === "primary" || (state === "streaming" && isInCohort),
    ),
  );
}

async function endStream(life: ClusterLife, standby: LocalMember): Promise<void> {
  process.kill(await processOf(life, standby, "walreceiver"), "SIGTERM");
}

describeLife(
  "an update of PostgreSQL under running servers",
  makeClusterOnOwnInstallation,
  (part) => {
    part("a standby whose WAL receiver cannot start says why, and `restart` is not refused", async (life) => {
      await life.bringUp();
      const [standby] = (await life.standbys()) as [LocalMember];
      const [before, intact] = [postmastersOf(life), readFileSync(LIBRARY, "latin1")];
      install(LIBRARY, withRenamedSymbol);
      await endStream(life, standby);
      await life.seen("a warning has the error", ({ warnings }) =>
        warnings.some(
          ({ code, text }) => code === "primary-unreachable" && text.includes("undefined symbol"),
        ),
      );
      expect(postmastersOf(life)).toEqual(before);
      const restart = life.command("restart", "--yes");
      await life.until("the standby is restarted", async () => {
        const pid = life.cluster.postmasterPid(standby);
        return !before.includes(pid);
      });
      install(LIBRARY, () => intact);
      await restart;
      await untilAllStream(life);
    });

    part("a compatible update restarts nobody, even if a stream breaks", async (life) => {
      const [standby] = (await life.standbys()) as [LocalMember];
      const before = postmastersOf(life);
      install(SERVER);
      await endStream(life, standby);
      await life.sql(await life.primary(), "CREATE TABLE kept AS SELECT 1 AS n");
      await life.until(
        "the standby streams again",
        async () => (await life.sql(standby, "SELECT to_regclass('kept')")) === "kept",
      );
      expect(postmastersOf(life)).toEqual(before);
    });

    part("after an incompatible update, one failover ends with a standby that streams", async (life) => {
      const changes = async () =>
        JSON.parse(await life.command("history", "list", "--output", "json")).length;
      const [before, lost] = [await changes(), await life.primary()];
      for (const path of [SERVER, LIBRARY]) install(path, withRenamedSymbol);
      await life.cluster.killEverything(lost);
      const successor = await life.successorOf(lost);
      await life.sql(successor, "INSERT INTO kept VALUES (2)");
      expect(await changes()).toBe(before + 1);
      const restarts = life.cluster.members.map((member) =>
        life.countMemberEvents(member, "restarting-stuck"),
      );
      expect(restarts.map((count) => count > 0)).toEqual(
        life.cluster.members.map((member) => member !== lost && member !== successor),
      );
    });
  },
  REAL === undefined ? "needs Debian's PostgreSQL" : null,
);
