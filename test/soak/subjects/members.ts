/** Members that stop, are rebuilt, come, go, and are replaced by a new machine. */

import { regex } from "../../support/wording/wording.ts";
import { DATA_DIRECTORY, type Host } from "../host.ts";
import { addMember, letIn, scrap } from "../joining.ts";
import { SAYS } from "../messages.ts";
import { insist } from "../operator.ts";
import { untilOffered } from "../restorable.ts";
import { hasArchive } from "../shape.ts";
import { action, type Subject } from "../subject.ts";

const stop = action({
  name: "stop-member",
  kind: "operator",
  bearsQuiet: true,
  weight: 2,
  choices: { host: ["primary", "standby", "other"], by: ["member", "maintenance"], seconds: ["0", "5"] },
  causes: ({ cast }, { host }) => [{ kind: "restarts", hosts: [cast[host]] }],
  async run(scene, { host: role, by, seconds }) {
    const host = scene.cast[role];
    const [off, on] = by === "member" ? ["stop", "start"] : ["on", "off"];
    const answer = await scene.operate([by, off, host.name]);
    if (answer.outcome === "refused") return;
    await Bun.sleep(Number(seconds) * 1000);
    await scene.ifDone(answer, "a member that is stopped runs no PostgreSQL", async () =>
      host.signal("postgres", "SIGCONT") === 0 ? null : "it runs",
    );
    await scene.troubles;
    await insist(scene.world, [by, on, host.name], {
      isNeedless: SAYS.notStopped,
    });
  },
});

const rebuild = action({
  name: "reinit",
  kind: "operator",
  bearsQuiet: true,
  weight: 2,
  choices: { host: ["standby", "other"] },
  causes: ({ cast }, { host }) => [{ kind: "clones", hosts: [cast[host]] }],
  async run(scene, { host: role }) {
    const host = scene.cast[role];
    // A backup by schedule may take the mark along, so each has a name of its own.
    const mark = `${DATA_DIRECTORY}/former-${Date.now()}`;
    if (scene.isCalm) await host.run(["touch", mark]);
    const answer = await scene.operate(["member", "reinit", host.name]);
    await scene.ifDone(answer, "a member that is rebuilt has new files, and answers", async () => {
      if ((await host.run(["test", "-e", mark])).exitCode === 0) return "the old ones are there";
      return (await host.ask("select 1")) === null ? "it does not answer" : null;
    });
    if (scene.isCalm) await host.run(["rm", "-f", mark]);
  },
});

const clone = action({
  name: "clone-from-backup",
  kind: "operator",
  fits: hasArchive,
  choices: { host: ["standby", "other"] },
  prepare: untilOffered,
  causes: ({ cast }, { host }) => [{ kind: "clones", hosts: [cast[host]] }],
  async run(scene, { host: role }) {
    const { world, cast } = scene;
    const host = cast[role];
    const mark = `${DATA_DIRECTORY}/in-no-backup-${Date.now()}`;
    const onServers = (...command: string[]) => Promise.all(world.servers.map((each) => each.run(command)));
    if (scene.isCalm) await onServers("touch", mark);
    const answer = await scene.operate(["member", "reinit", host.name, "--from-backup"]);
    // A member for which commits may wait is copied from the primary.
    if (world.promptServers.filter((each) => each !== host).length >= 2)
      await scene.ifDone(answer, "a clone from a backup has the files of no server", async () =>
        (await host.run(["test", "-e", mark])).exitCode === 0 ? "it has" : null,
      );
    if (scene.isCalm) await onServers("rm", "-f", mark);
  },
});

const add = action({
  name: "add-member",
  kind: "alone",
  choices: {},
  causes: ({ world }) => [{ kind: "clones", hosts: world.hosts.filter((host) => !world.members.has(host)) }],
  run: ({ world, troubles }) => addMember(world, troubles),
});

const remove = action({
  name: "remove-member",
  kind: "alone",
  choices: { host: ["standby", "other", "leader"] },
  async prepare(world) {
    if (world.members.size < 4) await addMember(world);
  },
  causes: ({ cast }, { host }) => [{ kind: "breaks", hosts: [cast[host]] }],
  async run(scene, { host: role }) {
    const { world, cast } = scene;
    const host = cast[role];
    const isSpared =
      world.members.size > 3 && world.promptServers.filter((each) => each !== host).length >= 2;
    if (!isSpared || world.witnesses.has(host)) return;
    const words = ["member", "remove", host.name];
    const others = [...world.members].filter((each) => each !== host);
    const { outcome } = await scene.operate(words, { on: others[0] as Host });
    if (outcome === "refused") return;
    await scene.troubles;
    world.members.delete(host);
    if (outcome === "open") {
      // It may not have begun; and by now the member may be primary.
      const { told } = await insist(world, words, {
        isNeedless: regex`${SAYS.noSuchMember}|${SAYS.isPrimary}`,
      });
      if (SAYS.isPrimary.test(told)) return void world.members.add(host);
    }
    world.delayed.delete(host);
    await world.comesTrue("a removed member runs no PostgreSQL", async () =>
      !scene.isCalm || host.signal("postgres", "SIGCONT") === 0 ? null : `${host.name} does`,
    );
    await scrap(world, host);
  },
});

const replace = action({
  name: "replace-host",
  kind: "alone",
  choices: { host: ["standby", "other"] },
  causes: ({ cast }, { host }) => [
    { kind: "breaks", hosts: [cast[host]] },
    { kind: "clones", hosts: [cast[host]] },
  ],
  async run(scene, { host: role }) {
    const { world, cast } = scene;
    const host = cast[role];
    // After the troubles, and once the others have healed: a second failure may leave its disk with the only copy.
    await scene.troubles;
    const sinceMs = Date.now();
    await world.comesTrue("writes go on", async () =>
      world.writers.hasWrittenSince(sinceMs) ? null : "none is acknowledged",
    );
    if (host === (await world.primary()) || world.delayed.has(host)) return;
    await scrap(world, host);
    await letIn(world, host, ["member", "replace", host.name]);
  },
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [stop, rebuild, clone, add, remove, replace] });
