/** A host with a problem: the member says what is wrong and what to do, and continues once it is repaired. */

import { expect, test } from "bun:test";
import { chmodSync, chownSync, mkdirSync, readdirSync, renameSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { guacamole } from "../../support/tested-binary.ts";
import { configuration, startWith } from "../../support/tested-configuration.ts";
import { regex, wording, wordingLike } from "../../support/wording/wording.ts";

const EXIT_USAGE = 2;
const EXIT_FAILED = 5;
const PROGRAMS = ["postgres", "initdb", "pg_basebackup", "pg_rewind", "pg_controldata"];

test("a configuration file with an unknown key and a wrong type is refused, with the line of each and the nearest valid key", async () => {
  const { exitCode, stderr } = await startWith((trial) =>
    configuration(trial, { more: 'init = 7\nnmae = "m2"' }),
  );
  expect(exitCode).toBe(EXIT_USAGE);
  expect(stderr).toContain(wording("configuration-is-not-valid"));
  expect(stderr).toMatch(regex`line 3: ${wording("must-be-but-is", "init", wording("type-string"))}`);
  expect(stderr).toMatch(
    regex`line 4: ${wording("config-there-is-no-key", "nmae", wording("did-you-mean", "name"))}`,
  );
});

test("a missing configuration file is reported by its name", async () => {
  const { exitCode, stderr } = await guacamole("run", "--config", "/nowhere/guacamole.toml");
  expect(exitCode).toBe(EXIT_USAGE);
  expect(stderr).toContain(wording("read-text-cannot-be-read", "/nowhere/guacamole.toml"));
});

test("a directory without PostgreSQL's programs is reported, with the names of the missing ones", async () => {
  const { exitCode, stderr, trial } = await startWith((each) => {
    mkdirSync(join(each.directory, "bin"));
    return configuration(each, { binDirectory: join(each.directory, "bin") });
  });
  expect(exitCode).toBe(EXIT_FAILED);
  expect(stderr).toContain(wording("postgresql-programs-in-are-incomplete", join(trial.directory, "bin")));
  expect(stderr).toContain(wording("programs-missing", PROGRAMS.join(", ")));
  expect(stderr).toContain(wording("install-complete-server-package"));
});

test("a PostgreSQL that is too old is refused, with its version and the oldest that works", async () => {
  const { exitCode, stderr } = await startWith((trial) => {
    const binDirectory = join(trial.directory, "bin");
    mkdirSync(binDirectory);
    for (const program of PROGRAMS) {
      writeFileSync(join(binDirectory, program), "#!/bin/sh\necho 'postgres (PostgreSQL) 12.1'\n", {
        mode: 0o755,
      });
    }
    return configuration(trial, { binDirectory });
  });
  expect(exitCode).toBe(EXIT_FAILED);
  expect(stderr).toContain("PostgreSQL 12.1");
  expect(stderr).toContain(wording("is-too-old-or-newer", "15"));
});

test("a data-dir without write permission is reported by its name", async () => {
  const { exitCode, stderr } = await startWith((trial) => {
    // A file in the way stops everybody, root too.
    writeFileSync(join(trial.directory, "occupied"), "");
    const { binDirectory } = newestPostgres();
    return configuration(trial, { binDirectory, dataDir: join(trial.directory, "occupied", "member") });
  });
  expect(exitCode).toBe(EXIT_FAILED);
  expect(stderr).toMatch(wordingLike("data-dir-cannot-be-written", /.*occupied\/member/, /.*/));
});

test("an API port that is in use is reported, with its key in the configuration file", async () => {
  let blocked: ReturnType<typeof block> | null = null;
  try {
    const { exitCode, stderr, trial } = await startWith((each) => {
      blocked = block(each.apiPort);
      return configuration(each, { binDirectory: newestPostgres().binDirectory });
    });
    expect(exitCode).toBe(EXIT_FAILED);
    expect(stderr).toContain(wording("port-on-is-in-use", trial.apiPort, "127.0.0.1"));
    expect(stderr).toContain(wording("api-in-guacamole-toml", "listen"));
  } finally {
    stop(blocked);
  }
});

describeLife(
  "a member whose peer port is in use",
  () => makeCluster(1),
  (part) => {
    part("refuses to form a cluster and says why, and forms it once the port is free", async (life) => {
      const [member] = only(life);
      await life.cluster.start(member);
      const blocked = block(member.peerPort);
      try {
        const refused = await life.ask(member, "form");
        expect(refused.exitCode).not.toBe(0);
        expect(refused.stderr).toContain(String(member.peerPort));
        expect(refused.stderr).toContain(wording("port-on-for-connections-between"));
        expect(refused.stderr).toContain("[peer] listen");
      } finally {
        blocked.stop(true);
      }
      expect((await life.ask(member, "form")).exitCode).toBe(0);
    });

    part("refuses to start while the port is in use, and says why", async (life) => {
      const [member] = only(life);
      await life.cluster.killMemberProcess(member);
      const blocked = block(member.peerPort);
      try {
        const { exitCode, stderr } = await guacamole("run", "--config", member.configPath);
        expect(exitCode).toBe(EXIT_FAILED);
        expect(stderr).toContain(String(member.peerPort));
        expect(stderr).toContain(wording("port-is-in-use"));
        const doctor = await guacamole("doctor", "--config", member.configPath);
        expect(doctor.exitCode).toBe(EXIT_FAILED);
        expect(doctor.stdout).toContain(
          `${member.peerPort} (peer.listen) ${wording("is-used-by-another-program")}`,
        );
      } finally {
        blocked.stop(true);
      }
      await life.cluster.start(member);
      const doctor = await guacamole("doctor", "--config", member.configPath);
      expect(doctor.stdout).toContain(wording("guacamole-uses"));
      expect(doctor).toMatchObject({ exitCode: 0, stderr: "" });
    });
  },
);

describeLife(
  "a single member on a host with faults",
  () => makeCluster(1),
  (part) => {
    part("refuses to run twice with one data-dir", async (life) => {
      await life.form();
      const [member] = only(life);
      const { exitCode, stderr } = await guacamole("run", "--config", member.configPath);
      expect(exitCode).toBe(EXIT_FAILED);
      expect(stderr).toContain(wording("another-guacamole-runs-on-data", join(member.directory, "member")));
    });

    part("creates no PostgreSQL in a directory of another user, and says who must own it", async (life) => {
      const [member] = only(life);
      const place = dirname(member.dataDirectory);
      const { uid, gid } = statSync(place);
      if (process.getuid?.() === 0) chownSync(place, 0, 0);
      else chmodSync(place, 0o555);
      try {
        // A new supervisor finds it so.
        await life.cluster.killEverything(member);
        await life.cluster.start(member);
        await life.now();
        const refused = await life.ask(member, "init");
        expect(refused.exitCode).toBe(4);
        expect(refused.stderr).toContain(wording("does-not-report", "m1"));
        expect(refused.stderr).toContain(wording("must-be-writable-by-system", place));
        expect(refused.stderr).toContain(wording("nothing-was-changed-repair"));
        expect((await life.now()).isInitialized).toBe(false);
      } finally {
        chownSync(place, uid, gid);
        chmodSync(place, 0o755);
      }
    });

    part("waits while PostgreSQL's port is in use, says so, and continues once it is free", async (life) => {
      const [member] = only(life);
      const blocked = block(member.postgresPort);
      try {
        const begun = await life.ask(member, "init", "--no-wait");
        expect(begun.exitCode).toBe(0);
        const seen = await life.seen("PostgreSQL's own words are shown", ({ members }) =>
          /could not bind/.test(members[0]?.detail ?? ""),
        );
        expect(seen.members[0]?.detail).toContain("Address already in use");
        expect((await life.ask(member, "status")).stdout).toContain("Address already in use");
      } finally {
        blocked.stop(true);
      }
      expect((await life.untilWhole()).isWritable).toBe(true);
    });

    part(
      "refuses to start without PostgreSQL's programs, leaves PostgreSQL running, and finds it later",
      async (life) => {
        const [member] = only(life);
        const postmaster = life.cluster.postmasterPid(member);
        await life.cluster.killMemberProcess(member);
        const { exitCode, stderr } = await guacamole("run", "--config", await withoutPrograms(member));
        expect(exitCode).toBe(EXIT_FAILED);
        expect(stderr).toContain(wording("there-is-no-directory", "/nowhere"));
        await life.cluster.start(member);
        await life.untilWhole();
        expect(life.cluster.postmasterPid(member)).toBe(postmaster);
      },
    );
  },
);

describeLife(
  "two members whose databases were swapped",
  () => makeCluster(2),
  (part) => {
    part(
      "refuse to start, say whose database they found, and start once the databases are back",
      async (life) => {
        await life.form();
        const [one, two] = life.cluster.members;
        if (one === undefined || two === undefined) throw new Error("there are two members");
        for (const member of [one, two]) await life.cluster.killMemberProcess(member);
        swapDatabases(one, two);
        for (const member of [one, two]) {
          const { exitCode, stderr } = await guacamole("run", "--config", member.configPath);
          expect(exitCode).toBe(EXIT_FAILED);
          expect(stderr).toContain(wording("database-was-copied-from-another"));
        }
        swapDatabases(one, two);
        await Promise.all([one, two].map((member) => life.cluster.start(member)));
        // Two members have one vote between them: the other one follows.
        await life.seen(
          "they agree again",
          ({ raft, members }) =>
            raft.leader !== null && members.every(({ isCaughtUp }) => isCaughtUp === true),
        );
      },
    );
  },
);

test("a database of another cluster is refused, with the ids of both clusters", async () => {
  const lives: ClusterLife[] = [];
  try {
    for (let count = 0; count < 2; count += 1) lives.push(new ClusterLife(makeCluster(1)));
    const ids: string[] = [];
    for (const life of lives) {
      await life.form();
      ids.push((await life.now()).clusterId);
      await life.cluster.killMemberProcess(only(life)[0]);
    }
    const [first, second] = lives.map((life) => only(life)[0]);
    if (first === undefined || second === undefined) throw new Error("there are two clusters");
    swapDatabases(first, second);
    const { exitCode, stderr } = await guacamole("run", "--config", first.configPath);
    expect(exitCode).toBe(EXIT_FAILED);
    expect(stderr).toContain(wording("belongs-to-cluster-but-says", ids[1]));
    expect(stderr).toContain(wording("says-cluster-database-was-taken", ids[0]));
  } finally {
    for (const life of lives) await life.remove();
  }
});

function only({ cluster }: ClusterLife): readonly [LocalMember] {
  return [cluster.member("m1")];
}

/** Another program on a port. */
function block(port: number) {
  return Bun.listen({ hostname: "127.0.0.1", port, socket: { data: () => undefined } });
}

function stop(listener: ReturnType<typeof block> | null): void {
  listener?.stop(true);
}

/** The member's file with another bin-dir, beside its own. */
async function withoutPrograms(member: LocalMember): Promise<string> {
  const path = join(member.directory, "spoilt.toml");
  const text = await Bun.file(member.configPath).text();
  writeFileSync(path, text.replace(/bin-dir = .*/, 'bin-dir = "/nowhere"'));
  return path;
}

/** With the write-ahead log, where there is one. */
function swapDatabases(one: LocalMember, two: LocalMember): void {
  const [here, there] = [join(one.directory, "member"), join(two.directory, "member")];
  const names = (directory: string) =>
    readdirSync(directory).filter((name) => name.startsWith("guacamole.db"));
  const [mine, theirs] = [names(here), names(there)];
  for (const name of mine) renameSync(join(here, name), join(here, `mine-${name}`));
  for (const name of theirs) renameSync(join(there, name), join(here, name));
  for (const name of mine) renameSync(join(here, `mine-${name}`), join(there, name));
}
