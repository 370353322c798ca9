/** From empty hosts to a cluster of the drawn shape that is written to. */
import { DATA_QUERY, describeData, initdbOptions, initOptions, walSizes } from "./data-shape.ts";
import { DATA_DIRECTORY, DISKS, type Host, SHARED } from "./host.ts";
import { addMember, prepareHost, TABLESPACES } from "./joining.ts";
import { PROBING_ROLES, RULES } from "./judges/access.ts";
import { insist } from "./operator.ts";
import { SecondSite } from "./second-site.ts";
import { hasArchive, hasPoolers, type Shape } from "./shape.ts";
import { archiveCommands, hasArchiveSetting, PGBACKREST } from "./storage.ts";
import { Finding } from "./subject.ts";
import { beginSchedule } from "./subjects/schedule.ts";
import type { World } from "./world.ts";
import { LOGIN, tables } from "./writers.ts";

const DURABILITIES: Readonly<Record<Shape["durability"], readonly string[]>> = {
  quorum: ["--durability", "quorum"],
  degrade: ["--durability", "quorum", "--on-quorum-loss", "degrade"],
  async: ["--durability", "async", "--yes"],
};

/** The statement that makes one. */
export const createTablespace = (name: string): string =>
  `create tablespace ${name} location '${DISKS.data}/${name}'`;

interface PlainServer {
  /** The options of `initdb`. */
  readonly options: readonly string[];
  readonly settings: readonly string[];
  /** All lines of its `pg_hba.conf`. */
  readonly rules: readonly string[];
}

/** A PostgreSQL without guacamole, which every host may reach. */
export async function startPlainServer(host: Host, { options, settings, rules }: PlainServer): Promise<void> {
  await host.succeed("initdb", "-D", DATA_DIRECTORY, "--no-sync", ...options);
  const lines = ["listen_addresses='*'", "unix_socket_directories='/run/postgresql'", ...settings];
  await host.succeed("sh", "-c", `printf '%s\\n' "$@" >>${DATA_DIRECTORY}/postgresql.conf`, "sh", ...lines);
  await host.succeed(
    "sh",
    "-c",
    `printf '%s\\n' "$@" >${DATA_DIRECTORY}/pg_hba.conf; sync -f ${DATA_DIRECTORY}`,
    "sh",
    ...rules,
  );
  await host.succeed("pg_ctl", "start", "-D", DATA_DIRECTORY, "-l", `${DISKS.data}/plain.log`);
}

/** The application is writing afterwards. */
export async function found(world: World): Promise<void> {
  const site = world.shape["second-site"] === "yes" ? new SecondSite(world) : null;
  await Promise.all([foundFirstSite(world), site?.form()]);
  if (world.shape.schedule === "yes") await beginSchedule(world);
  await site?.untilLinked();
}

async function foundFirstSite(world: World): Promise<void> {
  const { shape } = world;
  const first = world.host("m1");
  if (shape.members === "two-and-witness") world.witnesses.add(world.host("m3"));
  await prepareHost(world, first);
  const settings = settingsOf(shape);
  if (shape.origin === "adopted") {
    world.members.add(first);
    await startPlainServer(first, {
      options: initdbOptions(shape, shape.major),
      settings: settings.map(([name, value]) => `${name}='${value}'`),
      rules: RULES,
    });
    await createStanza(world);
    await startApplication(world);
  }
  first.startGuacamole();
  world.members.add(first);
  await insist(world, ["form", "--name", "soak"], { on: first });
  // The other members join afterwards, so they get rules that they have never tested, like every new host.
  if (shape.origin !== "adopted") await setRules(world);
  while (world.members.size < (shape.members === "four" ? 4 : 3)) await addMember(world);
  if (shape.origin === "adopted") await insist(world, ["adopt", first.name, "--yes"]);
  else {
    await insist(world, ["init", ...initOptions(shape)]);
    await createStanza(world);
    if (settings.length > 0) {
      await insist(world, ["config", "set", ...settings.map((each) => each.join("="))]);
      if (hasArchiveSetting(shape)) await insist(world, ["backup", "set", "--archive-dir", `${SHARED}/wal`]);
      await insist(world, ["restart", "--allow-stall"]);
    }
    if (shape["wal-disk"] === "small") await addWalDisks(world);
    await startApplication(world);
  }
  const data = await world.onPrimary([DATA_QUERY]);
  if (data !== describeData(shape))
    throw new Finding(
      "the data has the shape that was asked for",
      `it has ${data}, not ${describeData(shape)}`,
    );
  await insist(world, ["topology", "set", ...DURABILITIES[shape.durability]]);
  if (hasPoolers(shape)) await chooseMode(world);
  if (hasArchive(shape)) await insist(world, ["backup", "create"]);
}

async function setRules(world: World): Promise<void> {
  await insist(world, ["hba", "set", "--file", "-", "--no-wait"], { input: `${RULES.join("\n")}\n` });
}

/** All at once, while nobody writes yet. */
async function addWalDisks(world: World): Promise<void> {
  await Promise.all(world.servers.map((host) => host.cutPower()));
  for (const host of world.servers) {
    await host.boot();
    await host.addWalDisk();
  }
  for (const host of world.servers) host.startGuacamole();
}

/** The clients of poolers are to notice no planned change. A second site makes its own choice. */
async function chooseMode(world: World): Promise<void> {
  await insist(world, ["pooler", "set", "--mode", "transaction", "--no-wait"]);
}

function settingsOf(shape: Shape): readonly (readonly [string, string])[] {
  return Object.entries({
    ...walSizes(shape),
    ...(shape.logical === "yes" && { wal_level: "logical" }),
    ...(shape["two-phase"] === "yes" && { max_prepared_transactions: "10" }),
    ...(shape["wal-disk"] === "small" && { max_wal_size: "96MB", wal_keep_size: "128MB" }),
    ...(hasArchive(shape) && {
      archive_mode: "on",
      archive_timeout: "10s",
      ...archiveCommands(shape),
    }),
  });
}

async function createStanza(world: World): Promise<void> {
  if (world.shape.archive === "pgbackrest")
    await (await world.primary()).succeed(...PGBACKREST, "stanza-create");
}

async function startApplication(world: World): Promise<void> {
  const hasTablespace = world.shape.tablespace === "yes";
  const role = `create role ledger login password '${LOGIN.password}'`;
  const space = hasTablespace ? [createTablespace(TABLESPACES[0])] : [];
  for (const each of [role, ...PROBING_ROLES, "create database ledger", ...space])
    await world.onPrimary([each], "postgres");
  await world.onPrimary([tables(hasTablespace ? TABLESPACES[0] : "pg_default").join("; ")]);
  world.writers.start(world.hosts.filter(({ name }) => name !== "outside"));
  if (hasPoolers(world.shape)) world.writers.startPooled(world.hosts, (host) => world.poolers.includes(host));
}
