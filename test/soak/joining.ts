/** An empty host becomes a member, and a member an empty host. */
import { certificateLines, notifySection, putCompanyFiles } from "./company.ts";
import { DATA_DIRECTORY, DISKS, type Host } from "./host.ts";
import { guacamole, insist } from "./operator.ts";
import { configureTool } from "./storage.ts";
import type { World } from "./world.ts";

/** Every host has these directories, for tablespaces of the same names. */
export const TABLESPACES = ["first", "second", "third"] as const;

/** Its `guacamole.toml`. */
export function fileOf(world: World, host: Host): string {
  const { address } = host.link;
  return `name = "${host.name}"
[api]
advertise = "${address}:8008"
[peer]
advertise = "${address}:8009"
[postgres]
bin-dir = ${JSON.stringify(world.binDirectory)}
data-dir = "${DATA_DIRECTORY}"
advertise = "${address}:5432"
${certificateLines(world, host)}${configureTool(world, host)}
${notifySection(world)}[tags]
witness = ${world.witnesses.has(host)}
${world.hasPooler(host) ? `[pooler]\nprogram = ${JSON.stringify(world.pgbouncer)}\n` : ""}`;
}

/** A host that is off gets its files and the program, and boots. guacamole does not run yet. */
export async function prepareHost(world: World, host: Host): Promise<void> {
  host.configure(fileOf(world, host));
  host.install(world.binary);
  await host.boot();
  putCompanyFiles(world, host);
  await host.succeed("mkdir", "-p", ...TABLESPACES.map((name) => `${DISKS.data}/${name}`));
}

/** Runs the command that `member add` or `member replace` has printed. @returns whether it succeeded. */
export async function joinAsPrinted(world: World, host: Host, printed: string): Promise<boolean> {
  const [, token, address] = /GUACAMOLE_JOIN_TOKEN=(\S+) guacamole join (\S+)/.exec(printed) ?? [];
  if (token === undefined || address === undefined) throw new Error(`no command to join is in: ${printed}`);
  await world.comesTrue("guacamole starts on an empty host", async () =>
    (await world.said(host, "/liveness")) === null && host.isOn ? `${host.name} does not answer` : null,
  );
  return (await guacamole(world, ["join", address, "--token", token], { on: host })).outcome === "done";
}

/** With the same command again after a failure, and a new one if that does not help: as the manual says. */
export async function letIn(
  world: World,
  host: Host,
  invite: readonly string[],
  troubles?: Promise<unknown>,
): Promise<void> {
  await prepareHost(world, host);
  host.startGuacamole();
  const { stdout } = await insist(world, invite);
  let isIn = await joinAsPrinted(world, host, stdout);
  await troubles;
  isIn ||= await joinAsPrinted(world, host, stdout);
  await world.comesTrue("a new host joins", async () => {
    if (isIn || (await world.said(host))?.raft.leader != null) return null;
    const isListed = (await world.status()).members.some(({ name }) => name === host.name);
    const again = await insist(world, isListed ? ["member", "replace", host.name] : ["member", "add"]);
    return (await joinAsPrinted(world, host, again.stdout)) ? null : `${host.name} is not in`;
  });
  world.members.add(host);
}

/** If a host is left. */
export async function addMember(world: World, troubles?: Promise<unknown>): Promise<void> {
  const spare = world.hosts.find((host) => host.name.startsWith("m") && !world.members.has(host));
  if (spare !== undefined) await letIn(world, spare, ["member", "add"], troubles);
}

/** The host is off afterwards, with empty disks, and no member. */
export async function scrap(world: World, host: Host): Promise<void> {
  world.members.delete(host);
  await host.cutPower();
  host.newDisk("data");
  host.newDisk("own");
}
