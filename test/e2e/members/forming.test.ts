/** `form` and `join` on hosts where something is in the way, and the rules for connections that a plain `form` gives. */

import { expect } from "bun:test";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { wording } from "../../support/wording/wording.ts";

const EXIT_REFUSED = 3;
const EXIT_FAILED = 5;

/** Puts a directory where the member needs a file. @returns removes it. */
function obstruct(member: LocalMember, file: string): () => void {
  const path = join(member.directory, "member", file);
  mkdirSync(join(path, "in the way"), { recursive: true });
  return () => rmSync(path, { recursive: true });
}

/** Each of these stops the command at a later step than the one before. The last is read when Raft already runs. */
const OBSTACLES = [
  { file: "tls/member.key", step: wording("files-in-could") },
  { file: "guacamole.db", step: wording("files-in-could") },
  { file: "life", step: wording("could-not-start") },
];

/** Runs the command until it succeeds, and removes one obstacle after each failure. @returns what it printed at last. */
async function repeatThroughObstacles(life: ClusterLife, member: LocalMember, command: readonly string[]) {
  await life.cluster.start(member);
  for (const { file, step } of OBSTACLES) {
    const clear = obstruct(member, file);
    const failed = await life.ask(member, ...command);
    expect(failed.stderr).toContain(`${join(member.directory, "member")} ${step}: `);
    expect(failed.stderr).toContain(wording("remove-cause-and-run-same"));
    expect(failed.exitCode).toBe(EXIT_FAILED);
    expect((await life.ask(member, "status")).stderr).toBe(failed.stderr);
    const other = await life.ask(member, "form", "--name", "other");
    expect(other).toMatchObject({
      exitCode: EXIT_REFUSED,
      stderr: expect.stringContaining(wording("finished-first")),
    });
    clear();
  }
  const done = await life.ask(member, ...command);
  expect(done).toMatchObject({ exitCode: 0, stderr: "" });
  return done.stdout;
}

describeLife(
  "a cluster whose hosts have something in the way",
  () => makeCluster(2),
  (part) => {
    part("is formed by the same command once the cause is gone, with a token that works", async (life) => {
      const first = life.cluster.member("m1");
      const command = ["form", "--name", "orders", "--no-require-tls"];
      const formed = await repeatThroughObstacles(life, first, command);
      const answer = await fetch(`https://127.0.0.1:${first.apiPort}/v1/tokens`, {
        headers: { authorization: `Bearer ${/gcm_\S+/.exec(formed)?.[0]}` },
        tls: { ca: readFileSync(join(first.directory, "member", "tls", "ca.crt"), "utf8") },
      });
      expect(answer.status).toBe(200);
      const again = await life.ask(first, "form", "--name", "orders");
      expect(again).toMatchObject({ exitCode: EXIT_REFUSED, stderr: expect.stringContaining("already") });
    });

    part("is joined with one join token, as one member", async (life) => {
      const first = life.cluster.member("m1");
      const { token } = await first.api.post<{ token: string }>("/v1/members", {});
      const command = ["join", `127.0.0.1:${first.apiPort}`, "--token", token];
      await repeatThroughObstacles(life, life.cluster.member("m2"), command);
      await life.cluster.initialize();
      await life.untilWhole();
      expect((await life.now()).members.map(({ name }) => name)).toEqual(["m1", "m2"]);
    });

    part("lets in clients without TLS, as --no-require-tls has asked", async (life) => {
      expect(await life.command("hba", "explain", "--user", "app", "--address", "192.0.2.7")).toContain(
        wording("hba-method-decides", "scram-sha-256"),
      );
    });
  },
);

describeLife(
  'a host with init = "auto" and something in the way',
  () => makeCluster(1),
  (part) => {
    part("says why, and forms its cluster by itself once the cause is gone", async (life) => {
      const member = life.cluster.member("m1");
      const cluster = `[cluster]\nsize = 1\nmembers = ["127.0.0.1:${member.apiPort}"]\nsecret = "only-for-these-members"\n`;
      writeFileSync(
        member.configPath,
        `init = "auto"\n${readFileSync(member.configPath, "utf8")}\n${cluster}`,
      );
      const clear = obstruct(member, "life");
      await life.cluster.start(member);
      await life.until("it logs the cause", async () =>
        readFileSync(member.logPath, "utf8").includes("member.start-failed"),
      );
      clear();
      await life.untilWhole();
      expect(await life.command("token", "list", "--output", "json")).toBe("[]\n");
      expect(await life.command("hba", "explain", "--user", "app", "--address", "192.0.2.7")).toContain(
        "refused",
      );
    });
  },
);

describeLife(
  "a member that has joined, and never hears from the leader",
  () => makeCluster(2),
  (part) => {
    part("ends at SIGTERM, also after a restart", async (life) => {
      const { cluster } = life;
      const [first, second] = [cluster.member("m1"), cluster.member("m2")];
      for (const member of [first, second]) {
        // Nothing listens there yet.
        const astray = `[peer]\nadvertise = "127.0.0.1:${member.postgresPort}"`;
        writeFileSync(member.configPath, readFileSync(member.configPath, "utf8").replace("[peer]", astray));
        await cluster.start(member);
      }
      expect(await life.ask(first, "form", "--name", "orders")).toMatchObject({ exitCode: 0 });
      const { token } = await first.api.post<{ token: string }>("/v1/members", {});
      const joining = life.ask(second, "join", `127.0.0.1:${first.apiPort}`, "--token", token);
      const listens = () => readFileSync(second.logPath, "utf8").split("peer.listening").length - 1;
      await life.until("it has joined", async () => listens() === 1);
      await cluster.killMemberProcess(second);
      expect((await joining).exitCode).not.toBe(0);

      await cluster.start(second);
      await life.until("it waits again", async () => listens() === 2);
      second.process?.kill("SIGTERM");
      await life.until("it has ended", async () => second.process?.exitCode !== null);
      expect(second.process?.exitCode).toBe(0);
    });
  },
);
