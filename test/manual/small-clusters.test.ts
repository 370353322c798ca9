/** docs/guide/small-clusters.md, from one host to two servers and a witness, and starting again after their data was deleted. */
import { expect } from "bun:test";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/small-clusters.md", "docs/reference/lost-cluster.md");

const untilWritesDependOn = (story: ManualHosts, names: string) =>
  story.seen(`the warning names ${names}`, ({ warnings }) =>
    warnings.some(({ code, text }) => code === "no-failover" && text.includes(`host of ${names} is lost`)),
  );

const untilSynchronous = (story: ManualHosts) =>
  story.seen(
    "commits wait for the standby, which streams",
    ({ isWritable, reign, members }) =>
      isWritable &&
      reign?.cohort.k === 1 &&
      reign.pendingCohort === null &&
      members.some(({ state }) => state === "streaming"),
  );

describeManual(import.meta.path, {}, (part) => {
  part("one host takes writes", async (story) => {
    await story.startGuacamole(story.hosts.slice(0, 2));
    await page.run("one", story.host("m1"));
    await story.startLedger();
  });

  part("a pair names the host whose loss stops writes, and outlives the other", async (story) => {
    const [m1, m2] = [story.host("m1"), story.host("m2")];
    await story.join(m2, m1);
    await untilSynchronous(story);
    await untilWritesDependOn(story, "m1 or m2");
    await page.run("degrade", m1);
    await untilWritesDependOn(story, "m1");

    expect(await page.run("move", m1, { only: "switchover" })).toContain("guacamole member promote-voter m2");
    await untilSynchronous(story);
    await untilWritesDependOn(story, "m1");
    // The vote can move more than once.
    await succeed(m1, "guacamole member promote-voter m1");
    await page.run("move", m1, { only: "promote-voter" });
    await untilWritesDependOn(story, "m2");

    // Maintenance hands the vote over for good, although m2 was promoted.
    await succeed(m2, "guacamole maintenance on m2 --yes");
    await untilWritesDependOn(story, "m1");
    await succeed(m1, "guacamole maintenance off m2");
    await untilSynchronous(story);
    await story.seen("no promotion is left", ({ members }) =>
      members.every(({ voting }) => voting === "auto"),
    );
    await untilWritesDependOn(story, "m1");

    await m2.cutPower();
    await story.untilWritesGoOn();
    await m2.boot();
    await untilSynchronous(story);
  });

  part("with a witness, both servers restart, and the primary's loss is survived", async (story) => {
    await story.startGuacamole([story.host("m3")], page.text("witness"));
    await story.join(story.host("m3"), story.host("m2"));
    await story.seen("all vote", ({ raft, warnings }) => raft.voters.length === 3 && warnings.length === 0);

    const postmasters = () => Promise.all(story.hosts.slice(0, 2).map((host) => story.postmaster(host)));
    const before = await postmasters();
    await page.run("restart", story.host("m2"));
    await untilSynchronous(story);
    for (const [at, pid] of (await postmasters()).entries()) expect(pid).not.toBe(before[at]);

    const lost = await story.primary();
    await lost.cutPower();
    await story.untilWritesGoOn();
    await story.expectNothingLost();
    await lost.boot();
    await untilSynchronous(story);
  });

  part(
    "data that is only out of sight comes back, and deleted data gives way to a new cluster",
    async (story) => {
      const [m1, m2, m3] = [story.host("m1"), story.host("m2"), story.host("m3")];
      const data = story.dataDirectory;
      const takeDataAway = async (command: string) => {
        for (const host of [m1, m2]) await succeed(host, "systemctl disable guacamole");
        await Promise.all([m1.cutPower(), m2.cutPower()]);
        await Promise.all([m1.boot(), m2.boot()]);
        for (const host of [m1, m2]) await succeed(host, `${command} && systemctl enable --now guacamole`);
        await story.seen("the cause is named", ({ writableReason }) =>
          writableReason.includes("every member"),
        );
      };
      await page.start("start-again", m1).ended;
      await succeed(m1, "systemctl is-active guacamole && test ! -e /var/lib/guacamole.old");

      await takeDataAway(`mv ${data} ${data}.unmounted`);
      for (const name of ["m1", "m2"])
        expect((await m1.run("guacamole", "member", "reinit", name, "--yes")).stderr).toContain(
          "not mounted",
        );
      expect((await m1.run("guacamole", "doctor")).stdout).toContain("not mounted");
      for (const host of [m1, m2]) await succeed(host, `mv -T ${data}.unmounted ${data}`);
      await untilSynchronous(story);
      await story.expectNothingLost();

      await takeDataAway(`rm -r ${data}`);
      expect((await m1.run("guacamole", "init")).stderr).toContain("Start again without data");
      for (const host of story.hosts) expect((await page.start("start-again", host).ended).exitCode).toBe(0);
      for (const host of story.hosts) await succeed(host, "systemctl start guacamole");
      expect((await m1.run("guacamole", "doctor")).stdout).not.toContain("not mounted");
      await succeed(m1, "guacamole form --name orders");
      for (const host of [m2, m3]) await story.join(host, m1);
      await succeed(m1, "guacamole init");
      await untilSynchronous(story);
      expect(await story.sql(m1, "SELECT count(*) FROM pg_database")).toBe("3");
    },
  );
});
