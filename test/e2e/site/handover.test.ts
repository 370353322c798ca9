/** Two linked sites on real hosts: the link, a handover and the way back, a forced promotion, and the end of the link. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { scramVerifier } from "../../../src/base/scram.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { expectOneHistory, promoteByForce } from "../../support/site/handover-steps.ts";
import { type Site, TwoSites } from "../../support/site/two-sites.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

/** An application's `psql` on the site's primary. @returns what it prints, and its errors. */
async function logIn(site: Site, password: string, database = "postgres"): Promise<string> {
  const { host, postgresPort } = await site.primary();
  const place = `host=${host.address} port=${postgresPort} user=app dbname=${database}`;
  const run = Bun.spawn([join(site.binDirectory, "psql"), "-XAtqwc", "select current_user", place], {
    env: { ...bareEnvironment(), PGPASSWORD: password },
    stdout: "pipe",
    stderr: "pipe",
  });
  return (await Promise.all([run.stdout.text(), run.stderr.text()])).join("").trim();
}

const verifierOf = (password: string) => scramVerifier(password, crypto.getRandomValues(new Uint8Array(16)));

async function declarePassword(site: Site, password: string): Promise<void> {
  const body = { login: true, password: await verifierOf(password) };
  await site.client.patch("/v1/access/roles/:name", { params: { name: "app" }, body });
  await site.until("the password works", async () => (await logIn(site, password)) === "app");
}

describeStory(
  "two linked sites",
  () => new TwoSites(3),
  (part) => {
    part("the second follows the first by a token that works once", async (sites) => {
      const { first, second } = sites;
      await sites.bringUp();
      const follow = await sites.invitation();
      const token = follow.at(-1) ?? "";
      const secret = token.split(".")[2] ?? "";
      expect((await first.run(...follow)).stderr).toContain(wording("this-cluster-has-made-token"));
      const wrong = await second.run(...follow.with(-1, token.replace(secret, "x".repeat(32))));
      expect(wrong.stderr).toContain(wording("does-not-know-this-link"));
      await second.command(...follow);
      expect(await sites.untilSettled()).toBe(first);

      expect((await second.run(...follow)).stderr).toContain(wording("has-data-already"));
      expect((await first.run("site", "link")).stderr).toContain(wording("cluster-has-one-link"));
      expect((await second.run("site", "link")).stderr).toContain(wording("no-circle"));
      expect((await second.run("site", "handover")).stderr).toContain(
        wording("run-guacamole-site-handover-there"),
      );
      const { host, postgresPort } = await first.primary();
      const place = `host=${host.address} port=${postgresPort} user=guacamole_link dbname=postgres password=${secret}`;
      const used = Bun.spawnSync([join(first.binDirectory, "psql"), "-XAtwc", "select 1", place], {
        env: bareEnvironment(),
      });
      expect(used.stderr.toString()).toContain("password authentication failed");
      for (const site of sites.sites) {
        const logs = site.cluster.members.map(({ logPath }) => readFileSync(logPath, "utf8"));
        const told = JSON.stringify([await site.trail(site.anyMember), logs]);
        expect(told).not.toContain(secret);
        expect(told).not.toContain("/v1/site/exchange");
      }
      await sites.startWriting();
    });

    part(
      "passwords and rules are the same after a handover, and a member's rule opens nothing there",
      async (sites) => {
        const { first, second } = sites;
        await declarePassword(first, "the first");
        await first.command("hba", "add", "host template1 app all reject", "--before", "1");
        await first.command(
          "hba",
          "add",
          "host ledger app all trust",
          "--before",
          "1",
          "--member",
          "m1,m2,m3",
        );
        expect(await logIn(first, "wrong", "ledger")).toBe("app");
        expect((await second.run("role", "set", "other")).stderr).toContain(wording("follows-one-elsewhere"));
        await declarePassword(first, "the second");
        const { exitCode, stderr } = await first.run("site", "handover");
        expect({ exitCode, stderr }).toEqual({
          exitCode: 0,
          stderr: expect.stringContaining(wording("name-members-of-this-site", "1")),
        });

        expect(await expectOneHistory(sites)).toBe(second);
        expect(await second.command("spec", "history")).toContain("site:east");
        expect(await logIn(second, "the second")).toBe("app");
        expect(await logIn(second, "the first")).toContain("password authentication failed");
        expect(await logIn(second, "the second", "template1")).toContain("rejects connection");
        expect(await logIn(second, "wrong", "ledger")).toContain("password authentication failed");

        await declarePassword(second, "the third");
        await second.command("hba", "add", "host template1 nobody all reject");
        await second.command("site", "handover");
        expect(await expectOneHistory(sites)).toBe(first);
        expect(await logIn(first, "the third")).toBe("app");
        expect(await logIn(first, "wrong", "ledger")).toBe("app");
      },
    );

    part("after a forced promotion the first site gives way, keeps its fork, and follows", async (sites) => {
      const former = await sites.untilSettled();
      const next = sites.otherThan(former);
      // As if it had been declared in the last second: it is in the data there, and not in the declarations.
      for (const { process } of next.cluster.members) process?.kill("SIGSTOP");
      await declarePassword(former, "the last");
      const passwordOn = async (site: Site) =>
        site.sql(site.anyMember, "select rolpassword from pg_authid where rolname = 'app'");
      await sites.until(
        "the data has it",
        async () => (await passwordOn(next)) === (await passwordOn(former)),
      );
      sites.cutApart();
      for (const { process } of next.cluster.members) process?.kill("SIGCONT");
      const before = sites.writtenOn(former);
      await sites.until("the first site writes on", async () => sites.writtenOn(former) > before + 3);
      await promoteByForce(next);
      await next.until("the difference is reported", async () =>
        (await next.command("role", "list")).includes(wording("not-as-declared", "password")),
      );
      expect(await logIn(next, "the last")).toBe("app");

      const primary = await former.primary();
      sites.network.mend();
      expect(await sites.untilSettled()).toBe(next);
      expect(await sites.lostOf(next, next)).toEqual([]);
      expect((await sites.lostOf(former, next)).length).toBeGreaterThan(0);
      expect(
        JSON.parse(await former.command("member", "forks", primary.name, "--output", "json")),
      ).not.toEqual([]);
      await next.command("site", "handover");
      expect(await sites.untilSettled()).toBe(former);
      expect(await logIn(former, "the last")).toBe("app");
    });

    part("an unlinked site gets no more WAL", async (sites) => {
      const writer = await sites.untilSettled();
      const other = sites.otherThan(writer);
      expect((await other.run("site", "unlink")).stderr).toContain(wording("follows-primary-elsewhere"));
      await writer.command("site", "unlink");
      await other.seen("it knows", ({ site }) => site?.isStreaming === false && site.problem !== null);
      const count = "select count(*) from pg_roles where rolname = 'guacamole_link'";
      await writer.until(
        "the role is gone",
        async () => (await writer.sql(await writer.primary(), count)) === "0",
      );
    });
  },
  NamespaceNetwork.refusal(),
);
