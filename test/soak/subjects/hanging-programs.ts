/** Programs of guacamole and PostgreSQL that hang. Their kernel still answers, so TCP notices nothing. */
import {
  PHASE_AWAITING_CHECKPOINT,
  PHASE_LISTING_FILES,
} from "../../../src/cluster/replication/copy-status.ts";
import { processesOf, processesServing } from "../../faults/host-processes.ts";
import { hasArchive } from "../shape.ts";
import { atMoment, awaitPart, COPIES, lasting, leadingTo } from "../strike.ts";
import { action, type Subject } from "../subject.ts";

const BEGIN_MS = 12_000;

const hangCopy = action({
  name: "hang-copy",
  kind: "trouble",
  weight: 4,
  choices: {
    when: ["in-a-clone", "in-a-rewind"],
    /** `source`: the backends that serve the program. */
    end: ["program", "source"],
    seconds: ["4", "for-ever", "for-ever"],
  },
  company: ({ when }) => leadingTo(when),
  causes: ({ cast }, { when, seconds }) =>
    seconds === "for-ever" ? [{ kind: "clones", hosts: [cast[COPIES[when].on]] }] : [],
  run: (scene, { when, end, seconds }) =>
    atMoment(scene, when, async () => {
      const { world, cast } = scene;
      const { on, part } = COPIES[when];
      const host = cast[on];
      const program = processesOf(host.link, part);
      if (program.length === 0) return;
      const ends =
        end === "program"
          ? [host.stop(program)]
          : world.servers.map((source) => source.stop(processesServing(source.link, host.link)));
      if (seconds !== "for-ever") return lasting(seconds, ...ends);
      await lasting("4");
      await world.comesTrue("a clone or a rewind that stands still is ended", async () => {
        if (!processesOf(host.link, part).some((pid) => program.includes(pid))) return null;
        const detail = (await world.status()).members.find(({ name }) => name === host.name)?.detail ?? "";
        // The manual gives these phases half an hour.
        const isBorne = [PHASE_AWAITING_CHECKPOINT, PHASE_LISTING_FILES].some((phase) =>
          detail.includes(phase),
        );
        return isBorne ? null : `${host.name}: ${detail}`;
      });
      await lasting("0", ...ends);
    }),
});

/** The tool, on whichever host it runs. The manual gives it 20 minutes, so it goes on by itself. */
const hangBackup = action({
  name: "hang-backup",
  kind: "trouble",
  fits: hasArchive,
  choices: { seconds: ["4", "20"] },
  company: () => ["backup"],
  async run({ world }, { seconds }) {
    const part = world.shape.archive === "pgbackrest" ? "pgbackrest" : "clone";
    await Promise.all(
      world.servers.map(async (host) => {
        const pids = await awaitPart(world, host, part, BEGIN_MS);
        if (pids.length > 0) await lasting(seconds, host.stop(pids));
      }),
    );
  },
});

/** One call of `archive_command`, for which PostgreSQL waits: also in a shutdown. */
const hangArchiving = action({
  name: "hang-archiving",
  kind: "trouble",
  fits: hasArchive,
  choices: { seconds: ["4", "20"] },
  async run({ world, cast: { primary } }, { seconds }) {
    const endMs = performance.now() + BEGIN_MS;
    while (!world.isOver && performance.now() < endMs) {
      // The command takes milliseconds, so it is called for and looked for without a rest.
      const [pids] = await Promise.all([
        awaitPart(world, primary, "archive-command", 500, 1),
        primary.ask("select pg_switch_wal()"),
      ]);
      if (pids.length === 0) continue;
      return lasting(seconds, primary.stop(pids));
    }
  },
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [hangCopy, hangBackup, hangArchiving] });
