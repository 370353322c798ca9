/** What the servers themselves say after a recipe, whoever manages them. guacamole is not asked. */
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import type { ManualHosts } from "./manual-hosts.ts";

export const AS_POSTGRES = ["runuser", "-u", "postgres", "--", "env", "--chdir=/"];

export const threeOf = (story: ManualHosts) => ({
  m1: story.host("m1"),
  m2: story.host("m2"),
  m3: story.host("m3"),
});

/** @returns the rows, or why there are none: the server may be down. */
export async function answerOf(host: DebianHost, text: string, database = "postgres"): Promise<string> {
  const { stdout, stderr } = await host.run(...host.psql, "-d", database, "-c", text);
  return `${stdout}${stderr}`.trim();
}

export async function untilEachSays(
  story: ManualHosts,
  text: string,
  wanted: string,
  { hosts = story.hosts as readonly DebianHost[], database = "postgres" } = {},
): Promise<void> {
  for (const host of hosts)
    await story.until(
      `${host.name} answers '${wanted}' to: ${text}`,
      async () => (await answerOf(host, text, database)) === wanted,
    );
}

/** Until one of the hosts is primary, and all others stream from it. @returns that one. */
export async function untilAllStream(
  story: ManualHosts,
  hosts: readonly DebianHost[] = story.hosts,
): Promise<DebianHost> {
  const role = `SELECT pg_is_in_recovery(), count(*) FROM pg_stat_replication WHERE state = 'streaming'
    AND pid NOT IN (SELECT active_pid FROM pg_replication_slots WHERE active AND slot_type = 'logical')`;
  const wanted = [`f|${hosts.length - 1}`, ...hosts.slice(1).map(() => "t|0")].join();
  let roles: readonly string[] = [];
  await story.until(`one of ${hosts.map(({ name }) => name)} streams to the others`, async () => {
    roles = await Promise.all(hosts.map((host) => answerOf(host, role)));
    return roles.toSorted().join() === wanted;
  });
  return story.host(hosts[roles.findIndex((each) => each.startsWith("f"))]?.name ?? "");
}

/** All stream, the application writes, and no row of it is lost. @returns the primary. */
export async function expectSound(story: ManualHosts, hosts?: readonly DebianHost[]): Promise<DebianHost> {
  const primary = await untilAllStream(story, hosts);
  await story.untilWritesGoOn();
  await story.expectNothingLost();
  return primary;
}

/** They stay the same while no PostgreSQL is restarted. */
export function startTimes(story: ManualHosts, hosts: readonly DebianHost[] = story.hosts) {
  return Promise.all(hosts.map((host) => story.sql(host, "SELECT pg_postmaster_start_time()")));
}

/** They stay the same while no data is cloned. */
export function dataInodes(story: ManualHosts, hosts: readonly DebianHost[] = story.hosts) {
  return Promise.all(hosts.map((host) => host.succeed("stat", "-c", "%i", `${story.dataDirectory}/base`)));
}

export async function runsPostgres(host: DebianHost): Promise<boolean> {
  return (await host.run("pgrep", "--exact", "postgres")).exitCode === 0;
}

/** Cuts the primary's power. @returns the one that takes writes then. */
export async function failOver(story: ManualHosts): Promise<DebianHost> {
  await story.seen("commits wait for a standby", ({ reign }) => reign?.cohort.k === 1);
  const former = await untilAllStream(story);
  await former.cutPower();
  return expectSound(
    story,
    story.hosts.filter((host) => host !== former),
  );
}
