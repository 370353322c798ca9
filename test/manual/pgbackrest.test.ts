/** pgBackRest in docs/guide/backups.md and docs/reference/archive-and-restore.md, from the quick start's cluster. */
import { expect } from "bun:test";
import { configurePgBackRest, MOMENT, page, restoreByHand } from "./runner/backup-steps.ts";
import { archiveNow, ExampleTable, makeM1Primary, writersOf } from "./runner/example-data.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";

const MAPPING = " --tablespace-map-all=%p.tablespaces";
const customersOf = (story: ManualHosts) => new ExampleTable(story, "orders", "customers");

/** Every member has these rows, and one takes writes. Its data from before is removed. */
async function expectRestored(story: ManualHosts, rows: number): Promise<void> {
  await story.untilWhole();
  await customersOf(story).untilRows(rows);
  const writers = await writersOf(story);
  expect(writers).toHaveLength(1);
  await page.run("forget", story.host("m1"), { fill: { m3: writers.join() } });
}

/** With other options in place of the one for tablespaces. @returns what is printed. */
function failToRestore(story: ManualHosts, moment: string, options: string): Promise<string> {
  const fill = { [MOMENT]: moment, [MAPPING]: options };
  return page.run("pgbackrest-restore", story.host("m1"), { fill, exitCode: 5 });
}

describeManual(import.meta.path, { shared: ["/backup"] }, (part) => {
  let moment = "";

  part("pgBackRest gets WAL and a backup", async (story) => {
    await story.startCluster();
    await customersOf(story).create();
    await customersOf(story).fillTo(100);

    const answers = { "[Y/n]": "y" };
    await Promise.all(story.hosts.map((host) => page.inline("apt-get install", host, { answers })));
    await configurePgBackRest(story);
    await page.run("pgbackrest-archive", await story.primary());
    await page.run("pgbackrest-backup", await story.primary());
    expect(await page.inline("sudo -u postgres pgbackrest info", story.host("m1"))).toMatch(
      /status: ok.*full backup/s,
    );
    await page.inline("sudo -u postgres pgbackrest --stanza=orders", await story.primary());
  });

  part("the cluster goes back to a moment, once the recovered backup is adopted", async (story) => {
    await makeM1Primary(story);
    await customersOf(story).fillTo(200);
    const fill = { [MOMENT]: await customersOf(story).drop(), "--command": "--only-recover --command" };
    await page.run("pgbackrest-restore", story.host("m1"), { fill });
    await customersOf(story).untilRows(null);
    await page.inline("guacamole restore adopt m3", story.host("m1"));
    await expectRestored(story, 200);
  });

  part("a restore that leaves a tablespace in its old place changes nothing", async (story) => {
    await customersOf(story).moveToTablespace();
    await page.run("pgbackrest-backup", await story.primary());
    await customersOf(story).fillTo(300);
    moment = await customersOf(story).drop();
    for (const options of ["", " --delta"])
      expect(await failToRestore(story, moment, options)).toMatch(
        /unable to restore to path .* because it contains files/,
      );
    expect(await story.host("m1").succeed("guacamole", "restore", "status")).toContain(
      "unable to restore to path",
    );
    await customersOf(story).untilRows(null);
  });

  part("the cluster goes back with its tablespace", async (story) => {
    await page.run("restore", story.host("m1"), { fill: { [MOMENT]: moment } });
    await expectRestored(story, 300);
  });

  part("a tablespace that the command has put into a free place is not taken", async (story) => {
    expect(await failToRestore(story, moment, "")).toContain(`add${MAPPING}`);
    await customersOf(story).untilRows(300);
  });

  part("a restore by hand on the primary is recovered, and becomes the cluster's", async (story) => {
    const m1 = story.host("m1");
    await makeM1Primary(story);
    await page.run("pgbackrest-backup", m1);
    await customersOf(story).fillTo(400);
    const fill = { [`${MOMENT}:00`]: await customersOf(story).drop() };
    await archiveNow(story);
    await restoreByHand(story, m1, () => page.run("pgbackrest-by-hand", m1, { fill }));
    await story.until("status shows where recovery ended", async () =>
      (await page.inline("guacamole status", m1)).includes("recovery stopping before commit"),
    );
    await page.inline("guacamole restore adopt m1", m1);
    await story.untilWhole();
    await story.untilNoWarning();
    await customersOf(story).untilRows(400);
    expect(await writersOf(story)).toEqual(["m1"]);
    await customersOf(story).fillTo(401);
    await archiveNow(story);
  });
});
