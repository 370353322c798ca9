/** Every member has the same tables, and they are sound. While nobody writes. */
import type { Host } from "../host.ts";
import { Finding } from "../subject.ts";
import type { World } from "../world.ts";

/** For each table, a query for its number of rows and a sum over them. */
const DIGESTS = `select format('select %L, count(*), sum(hashtext(t::text)) from %I t', relname, relname)
  from pg_class where relkind = 'r' and (relnamespace = 'public'::regnamespace or relname = 'pg_largeobject') order by relname`;

/** @throws {Finding} */
export async function judgeCopies(world: World, hosts = world.promptServers): Promise<void> {
  const queries = (await world.onPrimary([DIGESTS])).split("\n");
  // Compared again until they are equal: a standby needs a moment, and a query of it may be cancelled.
  await world.comesTrue("every member has the same rows", async () => {
    const digests = await Promise.all(hosts.map((host) => host.psql(queries)));
    if (digests.every(({ exitCode, stdout }) => exitCode === 0 && stdout === digests[0]?.stdout)) return null;
    return digests.map(({ stdout, stderr }, at) => `${hosts[at]?.name}: ${stdout}${stderr}`).join("; ");
  });
  await Promise.all(hosts.map((host) => checkFiles(world, host)));
}

function checkFiles(world: World, host: Host): Promise<void> {
  return world.comesTrue("pg_amcheck can run", async () => {
    const { exitCode, stdout, stderr } = await host.run([
      ...["pg_amcheck", "--host=/run/postgresql", "--heapallindexed", "--schema=public"],
      ...["--table=pg_catalog.pg_class", "ledger"],
    ]);
    if (exitCode === 0) return null;
    const told = `${host.name}: ${stdout}${stderr}`;
    if (stdout !== "" && !/conflict with recovery|terminating connection|server closed/.test(told))
      throw new Finding("pg_amcheck finds nothing", told);
    return told;
  });
}
