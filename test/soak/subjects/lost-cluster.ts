/** All hosts are lost with their disks, and `recover from-backup` makes a new cluster. The ledger's judge says whether the rows are back. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { DISKS, type Host } from "../host.ts";
import { letIn, prepareHost, scrap } from "../joining.ts";
import { SAYS } from "../messages.ts";
import { guacamole, insist } from "../operator.ts";
import { hasArchive } from "../shape.ts";
import { archivedFiles } from "../storage.ts";
import { action, Finding, type Subject } from "../subject.ts";
import type { World } from "../world.ts";

/** What the owner keeps away from the hosts. */
interface Safe {
  readonly key: string;
  readonly token: string;
  readonly caFile: string;
}

async function fillSafe(world: World): Promise<Safe> {
  const [on, keyFile, caFile] = [
    await world.primary(),
    `${DISKS.data}/soak.key`,
    join(world.directory, "ca.crt"),
  ];
  await insist(world, ["backup", "key", "create", keyFile], { on });
  const made = await insist(world, ["token", "create", "owner", "--scope", "viewer", "--output", "json"]);
  writeFileSync(caFile, (await insist(world, ["certificates", "ca"])).stdout);
  return { key: await on.succeed("cat", keyFile), token: JSON.parse(made.stdout).token, caFile };
}

/** @returns a moment up to which the storage has every commit. */
async function archiveAll(world: World): Promise<number> {
  let closed: { readonly atMs: number; readonly by: Host; readonly wal: string } | null = null;
  return world.until("the archive takes the primary's WAL", async () => {
    const [atMs, by] = [Date.now(), await world.primary()];
    if (closed?.by !== by) {
      const wal = await by.ask("select pg_walfile_name(pg_switch_wal() - 1)");
      if (wal === null) return `${by.name} does not answer`;
      closed = { atMs, by, wal };
    }
    const waiting = `select count(*) from pg_ls_archive_statusdir() where name like '%.ready' and name <= '${closed.wal}.ready'`;
    const isThere = archivedFiles(world).includes(closed.wal) && (await by.ask(waiting)) === "0";
    return isThere ? { found: closed.atMs } : `it lacks ${closed.wal}, or a file before it`;
  });
}

/** @param cutAfter seconds after which the host loses power once. */
async function recover(world: World, host: Host, key: string, cutAfter: string): Promise<void> {
  const words = ["recover", "from-backup", "--key", "-"];
  const start = async (): Promise<void> => {
    host.startGuacamole();
    await world.comesTrue("guacamole starts", async () =>
      (await world.said(host, "/liveness")) === null ? `${host.name} does not answer` : null,
    );
  };
  await prepareHost(world, host);
  await start();
  let answer = guacamole(world, words, { on: host, input: key });
  if (cutAfter !== "never") {
    await Bun.sleep(Number(cutAfter) * 1000);
    world.say(`${host.name} loses power`);
    await Promise.all([host.cutPower(), answer]);
    await host.boot();
    await start();
    answer = guacamole(world, words, { on: host, input: key });
  }
  const { outcome, told } = await answer;
  if (outcome !== "done" && !(cutAfter !== "never" && SAYS.formedAlready.test(told)))
    throw new Finding("a lost cluster comes back with one command", told);
  world.members.add(host);
}

/** With empty books. */
export const subject = (): Subject => {
  let safe: Safe | null = null;
  const lose = action({
    name: "lose-all-hosts",
    kind: "alone",
    weight: 2,
    fits: hasArchive,
    choices: { "power-cut": ["never", "never", "1", "2", "3", "5"] },
    /** The other subjects' books hold only if the backup has the present spec. */
    async prepare(world) {
      safe ??= await fillSafe(world);
      await insist(world, ["backup", "create"]);
    },
    causes: () => [{ kind: "replaces-data" }],
    async run({ world, cast, troubles, isCalm }, chosen) {
      await troubles;
      // The history that tells what an `async` failover has lost is not in the backup.
      if (safe === null || (world.shape.durability === "async" && !isCalm)) return;
      const sinceMs = Date.now();
      await world.comesTrue("writes go on", async () =>
        world.writers.hasWrittenSince(sinceMs) ? null : "none is acknowledged",
      );
      const toMs = await archiveAll(world);
      const [first, former] = [cast.standby, [...world.members]];
      world.say("all hosts are lost");
      await Promise.all(former.map((host) => scrap(world, host)));
      const lostMs = Date.now();
      await recover(world, first, safe.key, chosen["power-cut"]);
      // A later row may have reached the archive, too. What the new cluster has acknowledged must stay.
      world.setBack = { toMs, beganMs: toMs, doneMs: lostMs };
      for (const host of former) if (host !== first) await letIn(world, host, ["member", "add"]);
      const asOwner = [
        "--endpoint",
        `${first.link.address}:8008`,
        "--ca",
        safe.caFile,
        "--token",
        safe.token,
      ];
      const { outcome, told } = await guacamole(world, ["member", "list", ...asOwner]);
      if (outcome !== "done") throw new Finding("the old token and CA work in the new cluster", told);
      await insist(world, ["confirm", "recovered-tokens", "recovered-retention"]);
      const { stdout: spec } = await insist(world, ["spec", "export"]);
      await insist(world, ["apply", "--file", "-"], {
        input: spec.replace("drift: report", "drift: correct"),
      });
    },
  });
  return { actions: [lose] };
};
