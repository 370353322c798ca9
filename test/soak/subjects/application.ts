/** What applications and their owners do in SQL. Any of it may fail in a round with troubles; all members must agree afterwards. */
import { createTablespace } from "../founding.ts";
import { TABLESPACES } from "../joining.ts";
import { action, type Subject } from "../subject.ts";

const tablespace = action({
  name: "tablespace",
  kind: "operator",
  fits: (shape) => shape.tablespace === "yes",
  choices: { name: TABLESPACES.slice(1) },
  async run({ cast }, { name }) {
    await cast.primary.psql([createTablespace(name)]);
    await cast.primary.psql([
      `create table in_${name} tablespace ${name} as select generate_series(1, 2000) id`,
    ]);
  },
});

/** As for a dump. */
const pauseReplay = action({
  name: "pause-replay",
  kind: "trouble",
  choices: { seconds: ["5", "30"] },
  async run({ world, cast }, { seconds }) {
    await cast.standby.ask("select pg_wal_replay_pause()");
    await Bun.sleep(Number(seconds) * 1000);
    await world.comesTrue("a standby answers", async () => {
      const resume = "select case when pg_is_in_recovery() then pg_wal_replay_resume() end";
      return (await cast.standby.ask(resume)) !== null || cast.standby.signal("startup", "SIGCONT") === 0
        ? null
        : cast.standby.name;
    });
  },
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [tablespace, pauseReplay] });
