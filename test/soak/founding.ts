/** From empty hosts to a cluster of the drawn shape that is written to. */
import { DATA_DIRECTORY, DISKS, type Host, SHARED } from "./host.ts";
import { guacamole, insist } from "./operator.ts";
import type { Shape } from "./shape.ts";
import type { World } from "./world.ts";
import { LOGIN, tables } from "./writers.ts";

/** Every host has these directories, for tablespaces of the same names. */
export const TABLESPACES = ["first", "second", "third"] as const;

const DURABILITIES: Readonly<Record<Shape["durability"], readonly string[]>> = {
  quorum: ["--durability", "quorum"],
  degrade: ["--durability", "quorum", "--on-quorum-loss", "degrade"],
  async: ["--durability", "async", "--yes"],
};

/** The statement that makes one. */
export const createTablespace = (name: string): string =>
  `create tablespace ${name} location '${DISKS.data}/${name}'`;

/** A host that is off gets its file and the program, and boots. guacamole does not run yet. */
export async function prepareHost(world: World, host: Host): Promise<void> {
  const { address } = host.link;
  host.configure(`name = "${host.name}"
[api]
advertise = "${address}:8008"
[peer]
advertise = "${address}:8009"
[postgres]
bin-dir = ${JSON.stringify(world.binDirectory)}
data-dir = "${DATA_DIRECTORY}"
backup-dir = "${SHARED}/base"
advertise = "${address}:5432"
[tags]
witness = ${world.witnesses.has(host)}
`);
  host.install(world.binary);
  await host.boot();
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

/** A PostgreSQL without guacamole, which every host may reach. */
export async function startPlainServer(host: Host, settings: readonly string[]): Promise<void> {
  await host.succeed(
    "initdb",
    "-D",
    DATA_DIRECTORY,
    "--no-sync",
    "--data-checksums",
    "--wal-segsize=4",
    "--auth-local=peer",
  );
  const lines = ["listen_addresses='*'", "unix_socket_directories='/run/postgresql'", ...settings];
  await host.succeed("sh", "-c", `printf '%s\\n' "$@" >>${DATA_DIRECTORY}/postgresql.conf`, "sh", ...lines);
  await host.succeed(
    "sh",
    "-c",
    `echo 'host all all all scram-sha-256' >>${DATA_DIRECTORY}/pg_hba.conf; sync -f ${DATA_DIRECTORY}`,
  );
  await host.succeed("pg_ctl", "start", "-D", DATA_DIRECTORY, "-l", `${DISKS.data}/plain.log`);
}

/** The application is writing afterwards. */
export async function found(world: World): Promise<void> {
  const { shape } = world;
  const first = world.host("m1");
  const hosts = world.hosts.slice(0, shape.members === "four" ? 4 : 3);
  if (shape.members === "two-and-witness") world.witnesses.add(world.host("m3"));
  for (const host of hosts) await prepareHost(world, host);
  const settings = settingsOf(shape);
  if (shape.origin === "adopted") {
    world.members.add(first);
    await startPlainServer(
      first,
      settings.map(([name, value]) => `${name}='${value}'`),
    );
    await startApplication(world);
  }
  for (const host of hosts) host.startGuacamole();
  world.members.add(first);
  await insist(world, ["form", "--name", "soak"], { on: first });
  for (const host of hosts.slice(1)) {
    const { stdout } = await insist(world, ["member", "add"], { on: first });
    await world.comesTrue("a host joins", async () =>
      (await joinAsPrinted(world, host, stdout)) ? null : host.name,
    );
    world.members.add(host);
  }
  if (shape.origin === "adopted") await insist(world, ["adopt", first.name, "--yes"]);
  else {
    await insist(world, ["init"]);
    if (settings.length > 0)
      await insist(world, ["config", "set", ...settings.map((each) => each.join("=")), "--restart"]);
    await startApplication(world);
  }
  await insist(world, ["topology", "set", ...DURABILITIES[shape.durability]]);
  // Release 0.3.0 refuses it for a cluster with tablespaces.
  if (shape.archive === "yes") await insist(world, ["backup", "create"], { isNeedless: /has tablespaces/ });
}

function settingsOf(shape: Shape): readonly (readonly [string, string])[] {
  const file = `${SHARED}/wal/%f`;
  return Object.entries({
    ...(shape.logical === "yes" && { wal_level: "logical" }),
    ...(shape["two-phase"] === "yes" && { max_prepared_transactions: "10" }),
    ...(shape.archive === "yes" && {
      archive_mode: "on",
      archive_timeout: "10s",
      // Whole or not at all, also in a power cut.
      archive_command: `test ! -f ${file} && cp --sparse=always %p ${file}.part && mv ${file}.part ${file}`,
      restore_command: `cp ${file} %p`,
    }),
  });
}

async function startApplication(world: World): Promise<void> {
  const hasTablespace = world.shape.tablespace === "yes";
  const role = `create role ledger login password '${LOGIN.password}'`;
  const space = hasTablespace ? [createTablespace(TABLESPACES[0])] : [];
  for (const each of [role, "create database ledger", ...space]) await world.onPrimary([each], "postgres");
  await world.onPrimary([tables(hasTablespace ? TABLESPACES[0] : "pg_default").join("; ")]);
  world.writers.start(world.hosts.filter(({ name }) => name !== "outside"));
}
