/**
 * The poolers of two linked sites: those of the site that follows serve reads, and no writer stays with them. Servers and poolers show a
 * company's certificates, and clients log in with such.
 */
import { expect } from "bun:test";
import { join } from "node:path";
import { describeStory } from "../../support/cluster-story.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { CompanyCa, type Issued } from "../../support/identity/company-ca.ts";
import { ALL_KEYS, nameFiles, putFiles, switchTo, whoIs } from "../../support/identity/company-hosts.ts";
import { OpenSession } from "../../support/pooler/open-session.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import {
  APP,
  bringUpPooled,
  makePooledCluster,
  through,
  untilPooled,
} from "../../support/pooler/pooled-life.ts";
import { expectNewStream, OF_MEMBERS, passfileOf } from "../../support/site/member-streams.ts";
import { type Site, TwoSites } from "../../support/site/two-sites.ts";
import { wording } from "../../support/wording/wording.ts";

const ABOUT_CERTIFICATES = ["certificate", "pooler-servers-unverified", "primary-unreachable"];
const READER = { database: `${APP.database}_ro` };

let ca: CompanyCa;
let reporter: Issued;

const verifying = () => `sslmode=verify-full sslrootcert=${ca.rootFile}`;

async function switchAll(site: Site, keys: typeof ALL_KEYS): Promise<void> {
  for (const member of site.cluster.members) await switchTo(site, member, keys);
}

async function expectCertified(site: Site): Promise<void> {
  for (const member of site.cluster.members) {
    const server = `host=${member.host.address} port=${member.postgresPort} dbname=postgres ${verifying()}`;
    const login = `user=reporter sslcert=${reporter.certificateFile} sslkey=${reporter.keyFile}`;
    await site.until(
      `a client with the company's certificate gets in on ${site.name}/${member.name}`,
      async () => (await whoIs(site, `${server} ${login}`)) === "reporter",
    );
    const reader = { ...READER, more: verifying() };
    await site.until(
      `the pooler of ${site.name}/${member.name} shows the company's certificate, and serves`,
      async () => (await through(site, member, "SELECT 1", reader)).stdout === "1",
    );
  }
  await expectNewStream(site);
  await site.seen("its poolers verify the servers", ({ warnings }) =>
    warnings.every(({ code }) => !ABOUT_CERTIFICATES.includes(code)),
  );
}

async function expectOnlyReads(site: Site, count: number): Promise<void> {
  for (const member of site.cluster.members) {
    const read = () => through(site, member, "SELECT count(*) FROM t", READER);
    await site.until(
      `the pooler of ${member.name} serves reads`,
      async () => (await read()).stdout === String(count),
    );
    expect((await through(site, member, "INSERT INTO t VALUES (0)")).stderr).toContain(
      "read-only transaction",
    );
  }
  const { warnings } = await site.seen("all say so", ({ members }) =>
    members.every(({ pooler }) => pooler?.state === "read-only"),
  );
  expect(warnings.map(({ code }) => code)).not.toContain("pooler-failing");
}

describeStory(
  "two linked sites with poolers and a company's certificates",
  () => new TwoSites(2, (hosts) => makePooledCluster(2, hosts)),
  (part) => {
    part("a site that has the certificates follows one that has none, and serves reads", async (sites) => {
      const { first, second } = sites;
      ca = new CompanyCa(join(first.cluster.member("m1").directory, "ca"));
      reporter = ca.issue("reporter");
      for (const member of sites.sites.flatMap(({ cluster }) => cluster.members))
        putFiles(member, ca, ca.issue(member.name, { names: `IP:${member.host.address}` }));
      for (const member of second.cluster.members) nameFiles(member, ALL_KEYS);
      await Promise.all([bringUpPooled(first, first.name), second.form(second.name)]);
      expect((await through(first, first.anyMember, "CREATE TABLE t AS SELECT 1 AS n")).stderr).toBe("");
      await first.sql(await first.primary(), "CREATE ROLE reporter LOGIN");
      await first.command("hba", "add", "hostssl", "all", "reporter", "all", "cert", "--before", "1");
      await second.command(...(await sites.invitation()));
      await sites.untilSettled();
      await expectCertified(second);
      await expectOnlyReads(second, 1);
      await untilPooled(first);
    });

    part("a handover waits for no transaction for ever, and sends writers away", async (sites) => {
      const { first, second } = sites;
      const writer = new OpenSession(first.anyMember);
      await writer.begin();
      const { reign } = await first.seen("a pooler reports its client", ({ members }) =>
        members.some(({ pooler }) => (pooler?.clients ?? 0) > 0),
      );
      const held = await first.run("site", "handover");
      expect(held.stderr).toContain(wording("did-not-end-within"));
      expect(held.stderr).toContain(
        wording("that-use-these-servers", reign?.primary, wording("lose-their-sessions")),
      );
      await writer.ask("COMMIT");
      expect(writer.hasEnded).toBe(false);

      await first.command("site", "handover");
      await first.until("the writer is sent away", async () => writer.hasEnded);
      await writer.end();
      expect(await sites.untilSettled()).toBe(second);
      await untilPooled(second);
      expect((await through(second, second.anyMember, "INSERT INTO t VALUES (2)")).stderr).toBe("");
      await expectOnlyReads(first, 2);
    });

    part("the other site gets the certificates while it follows", async ({ first, sites }) => {
      await switchAll(first, ALL_KEYS);
      for (const site of sites) await expectCertified(site);
    });

    part("a new CA on either site locks nobody out", async ({ first, sites }) => {
      for (const site of sites) await site.command("certificates", "rotate-authority");
      for (const site of sites) await expectCertified(site);
      await expectOnlyReads(first, 2);
    });

    part("the link, the poolers and the certificates work on the way back", async (sites) => {
      const { first, second } = sites;
      await second.command("site", "handover");
      expect(await sites.untilSettled()).toBe(first);
      await untilPooled(first);
      for (const site of sites.sites) await expectCertified(site);
    });

    part("a standby whose login is refused says so", async (sites) => {
      const { first, second } = sites;
      const [primary, head] = [await first.primary(), await second.memberAs("source")];
      const verifier = "SELECT rolpassword FROM pg_authid WHERE rolname = 'guacamole_replicator'";
      const right = await second.sql(head, verifier);
      // The primary's member would undo it at once.
      await first.cluster.killMemberProcess(primary);
      await first.sql(primary, "ALTER ROLE guacamole_replicator PASSWORD 'another'");
      await second.until("the head has it", async () => (await second.sql(head, verifier)) !== right);
      await second.sql(head, `SELECT pg_terminate_backend(pid, 60000) ${OF_MEMBERS}`);
      await second.seen("it is told", ({ warnings }) =>
        warnings.some(
          ({ code, text }) =>
            code === "primary-unreachable" && text.includes("password authentication failed"),
        ),
      );
      await first.cluster.start(primary);
      await sites.untilSettled();
    });

    part(
      "after an unlink the writing site has another password, which the other never gets",
      async (sites) => {
        const { first, second } = sites;
        const shared = passfileOf(second.anyMember);
        expect(passfileOf(first.anyMember)).toBe(shared);
        await first.command("site", "unlink");
        await first.until("its members have another", async () =>
          first.cluster.members.every((member) => passfileOf(member) !== shared),
        );
        for (const site of sites.sites) await expectNewStream(site);
      },
    );
  },
  NamespaceNetwork.refusal() ?? whyNoPgBouncer(),
);
