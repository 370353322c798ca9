/** A whole cluster changes its major under a writer, and back. */
import { expect } from "bun:test";
import { appendFileSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describeStory } from "../../support/cluster-story.ts";
import { NEWEST, UpgradedLife, upgradedFrom } from "../../support/major-upgrade/upgraded-life.ts";
import { wording } from "../../support/wording/wording.ts";

const FROM = (process.env["UPGRADED_FROM"] ?? "15,17").split(",").map(Number);

const IDENTITY = [
  ["certificates", "ca"],
  ["token", "list"],
  ["spec", "export"],
];
const identityOf = (life: UpgradedLife) => Promise.all(IDENTITY.map((command) => life.command(...command)));

/** It would write in the sessions of pg_upgrade too, which have no address. */
const LOGIN_TRIGGER = `CREATE TABLE public.logins (at timestamptz); CREATE FUNCTION public.note_login() RETURNS event_trigger SECURITY DEFINER LANGUAGE plpgsql
  AS $$ BEGIN IF NOT pg_is_in_recovery() AND inet_client_addr() IS NULL THEN INSERT INTO public.logins VALUES (now()); END IF; END $$;
  CREATE EVENT TRIGGER note_login ON login EXECUTE FUNCTION public.note_login()`;

/** The major before does not know it. */
const NEW_PARAMETER = NEWEST.major < 19 ? "io_workers" : "io_min_workers";
const HALVES_LOCKS = NEWEST.major >= 19;

for (const from of new Set(FROM.map(upgradedFrom))) {
  let contents = "";
  describeStory(
    `from PostgreSQL ${from} to the newest`,
    () => new UpgradedLife(from),
    (part) => {
      part("what pg_upgrade or the new major refuses is found while the cluster serves", async (life) => {
        await life.bringUp();
        if (HALVES_LOCKS) {
          await life.command("config", "set", "max_locks_per_transaction=80", "--restart");
          await life.untilWhole();
        }
        await life.fill();
        await life.startWriting();
        const primary = await life.primary();
        const { reign } = await life.now();
        expect((await life.ask(primary, "postgres", "upgrade", "--to", `${from}`)).stderr).toContain(
          wording("is-not-newer"),
        );

        await life.sql(primary, "CREATE TABLE odd (operator regproc)");
        const odd = await life.upgrade();
        expect(odd.exitCode).not.toBe(0);
        expect(odd.stderr).toContain("public.odd.operator");
        expect(odd.stderr).not.toContain("lock file");
        await life.sql(primary, "DROP TABLE odd");

        await life.sql(primary, "SELECT pg_create_physical_replication_slot('barman')");
        expect((await life.upgrade("--dry-run")).stderr).toContain(
          wording("does-not-keep", `${wording("physical-slots")} barman`),
        );
        await life.sql(primary, "SELECT pg_drop_replication_slot('barman')");
        await life.sql(primary, "CREATE UNLOGGED SEQUENCE numbers");

        if (from >= 17) expect(await life.sql(primary, LOGIN_TRIGGER, "ledger")).toBe("");
        else {
          const [standby = primary] = await life.standbys();
          const file = join(standby.dataDirectory, "postgresql.conf");
          const before = readFileSync(file);
          appendFileSync(file, "vacuum_defer_cleanup_age = 0\n");
          expect((await life.upgrade("--dry-run")).stderr).toMatch(
            new RegExp(`on ${standby.name}: .*vacuum_defer_cleanup_age`),
          );
          writeFileSync(file, before);
          await life.command("config", "set", "vacuum_defer_cleanup_age=1");
          expect((await life.upgrade("--dry-run")).stderr).toContain("config reset vacuum_defer_cleanup_age");
          await life.command("config", "reset", "vacuum_defer_cleanup_age");
          const closed = join(primary.dataDirectory, "certificates");
          mkdirSync(closed, { mode: 0o555 });
          expect((await life.upgrade("--dry-run")).stderr).toContain(wording("cannot-be-moved", closed));
          rmdirSync(closed);
        }
        const rehearsed = await life.upgrade("--rehearse");
        expect(rehearsed).toMatchObject({
          exitCode: 0,
          stdout: expect.stringContaining(wording("expect-writes-to-pause")),
        });
        expect((await life.now()).reign?.epoch).toBe(reign?.epoch);
        await life.until("nothing is left", async () => life.leftOvers.length === 0);
        contents = await life.contentsOf(primary);
        expect(contents.split("\n")).toHaveLength(4);
      });

      part("it is upgraded without a clone, and keeps all but the major", async (life) => {
        const [primary, clones, identity] = [await life.primary(), life.clones, await identityOf(life)];
        await life.sql(primary, "CREATE ROLE leaver LOGIN");
        const { exitCode, stderr } = await life.upgrade();
        expect(exitCode).toBe(0);
        expect(stderr).toContain(
          wording("unlogged-tables", "postgres.public.numbers, postgres.public.scratch"),
        );
        if (HALVES_LOCKS) expect(stderr).toContain(wording("locks-stay-at", "80"));
        expect(stderr).not.toContain(wording("and-copied-that-differed-from-primary"));
        expect(await life.primary()).toBe(primary);
        expect(readFileSync(join(primary.dataDirectory, "pg_hba.conf"), "utf8")).toStartWith(
          "# While guacamole",
        );
        await life.untilWritesGoOn();
        await life.expectNothingLost();
        expect(
          await life.sql(primary, "SELECT count(*) FROM pg_stats WHERE tablename IN ('orders', 'parts')"),
        ).toBe("5");
        expect(await life.sql(primary, "SELECT convert_from(lo_get(4711), 'UTF8')")).toBe("a large object");
        const { wayBack } = await life.major();
        expect(wayBack?.major).toBe(from);
        expect((await life.ask(primary, "member", "start", wayBack?.member ?? "")).stderr).toContain(
          "postgres finish",
        );
        if (from >= 17) return;
        const kept = life.cluster.member(wayBack?.member ?? "");
        appendFileSync(join(kept.dataDirectory, "postgresql.conf"), "maintenance_work_mem = 99MB\n");
        await life.command("postgres", "finish");
        await life.expectWhole(NEWEST.major, contents);
        expect(await life.sql(kept, "SHOW maintenance_work_mem")).toBe("99MB");
        expect(life.clones).toEqual(clones);
        expect(await identityOf(life)).toEqual(identity);
        await life.until("the old data is gone", async () => life.leftOvers.length === 0);
      });

      if (from >= 17)
        part("a rollback loses what was written since, and the upgrade can be done again", async (life) => {
          const primary = await life.primary();
          await life.sql(primary, "INSERT INTO empty VALUES (1)");
          await life.command("config", "set", `${NEW_PARAMETER}=2`);
          expect((await life.ask(primary, "postgres", "rollback", "--accept-loss")).stderr).toContain(
            NEW_PARAMETER,
          );
          await life.command("config", "reset", NEW_PARAMETER);
          expect((await life.ask(primary, "postgres", "rollback")).stderr).toContain(
            wording("this-would-be-lost-nothing", wording("every-commit-since")),
          );
          await life.command("role", "drop", "leaver", "--yes");
          expect((await life.ask(primary, "postgres", "rollback")).stderr).toContain("locked: leaver");
          await life.ledger.stop();
          expect(await life.ask(primary, "postgres", "rollback", "--accept-loss")).toMatchObject({
            exitCode: 0,
            stderr: expect.stringContaining("locked: leaver"),
          });
          await life.seen("the dropped role is back, and locked", ({ warnings }) =>
            warnings.some(({ text }) => text.includes("leaver (locked)")),
          );
          await life.command("role", "drop", "leaver", "--yes");
          expect(await life.command("history", "--output", "json")).toContain(
            wording("all-commits-on-postgresql"),
          );
          await life.untilWhole();
          await life.sql(await life.primary(), "DROP TABLE ledger", "ledger");
          await life.writeTo(
            life.cluster.members.map(({ name, host, postgresPort: port }) => ({
              name,
              host: host.address,
              port,
            })),
          );
          await life.expectWhole(from, contents);
          await life.until("the newer data is gone", async () => life.leftOvers.length === 0);
          await life.seen(
            "no warning is left",
            ({ warnings }) => !warnings.some(({ text }) => text.includes(wording("cannot-log-in"))),
          );
          const clones = life.clones;
          expect(await life.upgrade("--way-back", "0s")).toMatchObject({ exitCode: 0 });
          await life.expectWhole(NEWEST.major, contents);
          expect(life.clones).toEqual(clones);
        });

      part("then it fails over like any cluster", async (life) => {
        const primary = await life.primary();
        await life.cluster.killEverything(primary);
        await life.successorOf(primary);
        await life.cluster.start(primary);
        await life.expectWhole(NEWEST.major, contents);
      });
    },
  );
}
