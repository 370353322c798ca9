/** Access is taken away at two linked sites: from roles, and at last from a site that is unlinked while it is away. */
import { expect } from "bun:test";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { type Key, logIn, openSession, request, rolesOf } from "../../support/roles/break-glass-sessions.ts";
import { type Site, TwoSites } from "../../support/site/two-sites.ts";
import { wording } from "../../support/wording/wording.ts";

async function noticesOf(site: Site, ...args: readonly string[]): Promise<string> {
  const { exitCode, stderr } = await site.run(...args);
  expect(exitCode).toBe(0);
  return stderr;
}

const rivalIn = ({ warnings }: ClusterDocument) =>
  warnings.find(({ code }) => code === "unlinked-site-writes")?.text;

async function promote(site: Site): Promise<void> {
  let token: string | undefined;
  await site.until("it names the loss", async () => {
    token = /--accept-loss\s+([\w:]+)/.exec((await site.run("site", "promote", "--yes")).stderr)?.[1];
    return token !== undefined;
  });
  await site.command("site", "promote", "--accept-loss", token ?? "");
}

describeStory(
  "access at two linked sites",
  () => new TwoSites(2),
  (part) => {
    let key: Key;

    part("the second site takes the first one's weaker rules, and says so", async (sites) => {
      const { first, second } = sites;
      await Promise.all([first.bringUp(first.name, { requireTls: false }), second.form(second.name)]);
      const { exitCode, stderr } = await second.run(...(await sites.invitation()));
      expect(exitCode).toBe(0);
      expect(stderr).toContain("guacamole hba change 3 hostssl");
      await sites.untilSettled();
    });

    part("the second site rejects a break-glass role of the first", async ({ first, second }) => {
      key = await request(first, first.anyMember, "1h", "10.9.9.9");
      for (const member of second.cluster.members) {
        await second.until("it has the role", async () => (await rolesOf(second, member)) === key.role);
        expect(logIn(second, member, key)).toBe("rejected");
      }
    });

    part("commands name the other site only for what does not reach it", async ({ first, second }) => {
      const site = `linked site ${second.name}`;
      await first.command("role", "set", "app", "--login");
      await first.seen("the link streams", ({ site }) => site?.isStreaming === true);
      expect(await noticesOf(first, "role", "set", "app", "--no-login")).not.toContain("still work");
      expect(await noticesOf(first, "role", "disconnect", "app", "--yes")).toContain(site);
      expect(await noticesOf(second, "role", "disconnect", "app", "--yes")).toContain(first.name);
      expect(await noticesOf(first, "role", "drop", "app", "--yes")).toContain(site);
    });

    part(
      "the second site ends the sessions of a role that the first has dropped",
      async ({ first, second }) => {
        const kim = { id: "", role: "kim", password: "only-until-friday" };
        const standby = second.anyMember;
        const untilCount = (count: string) =>
          second.until(
            `it has ${count} such roles`,
            async () =>
              (await second.sql(standby, "SELECT count(*) FROM pg_roles WHERE rolname = 'kim'")) === count,
          );
        await first.sql(await first.primary(), `CREATE ROLE kim SUPERUSER LOGIN PASSWORD '${kim.password}'`);
        await untilCount("1");
        const session = await openSession(second, standby, kim);
        await first.command("role", "drop", "kim", "--yes");
        await untilCount("0");
        expect(session.isOpen()).toBe(true);
        await second.command("role", "disconnect", "kim", "--yes");
        expect(await session.ended).toContain("terminating connection");
      },
    );

    part("the promoted site never admits the role, and drops it", async (sites) => {
      const { first, second } = sites;
      await first.command("site", "handover");
      for (const member of second.cluster.members) expect(logIn(second, member, key)).not.toBe("superuser");
      await sites.untilSettled();
      const primary = await second.primary();
      await second.until("it is dropped", async () => (await rolesOf(second, primary)) === "");
    });

    part("a lock names the site that is cut off", async (sites) => {
      const { first, second } = sites;
      await second.command("role", "set", "bob", "--login");
      sites.cutApart();
      await second.seen("the link is down", ({ site }) => site?.problem != null);
      expect(await noticesOf(second, "role", "set", "bob", "--no-login")).toContain(
        `still work at the linked site ${first.name}`,
      );
    });

    part(
      "a site that was unlinked while it was cut off stops its primary when it comes back",
      async (sites) => {
        const { first, second } = sites;
        await promote(first);
        await first.command("site", "unlink", "--yes");
        expect((await second.now()).isWritable).toBe(true);
        sites.network.mend();
        await second.seen(
          "it has given way, and gets nothing",
          ({ site, members }) =>
            site?.role === "standby" &&
            site.problem?.includes("pg_hba.conf") === true &&
            members.every(({ role }) => role !== "primary"),
        );
        await first.seen("it writes alone", (seen) => seen.isWritable && rivalIn(seen) === undefined);
      },
    );

    part("it cannot stop the other by a promotion, which is a warning there", async ({ first, second }) => {
      await promote(second);
      const seen = await first.seen(
        "it warns",
        (each) => rivalIn(each)?.includes(wording("has-primary-of-its-own")) === true,
      );
      expect(seen.isWritable).toBe(true);
      await second.seen("it writes", ({ isWritable }) => isWritable);
    });

    part("it is independent once both have unlinked and confirmed", async ({ second, sites }) => {
      await second.command("site", "unlink", "--yes");
      for (const site of sites)
        await site.seen(
          "it warns",
          (seen) => rivalIn(seen)?.includes(wording("has-removed-link-too")) === true,
        );
      for (const site of sites) {
        await site.command("confirm", "unlinked-site");
        await site.seen("it is calm", (seen) => seen.isWritable && rivalIn(seen) === undefined);
      }
    });
  },
  NamespaceNetwork.refusal(),
);
