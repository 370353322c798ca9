/** The route of "Migrate from plain PostgreSQL" in docs/guide/migrating.md, with a primary, a standby and an empty host. */
import { expect } from "bun:test";
import type { LocalMember } from "../../../../src/demo/local-cluster.ts";
import { wording } from "../../wording/wording.ts";
import type { Route } from "../deployment.ts";
import { LocalHosts } from "./local-hosts.ts";

const ADOPT = "guacamole adopt m1 --yes";

const startOf = ({ dataDirectory, host, postgresPort, socketDirectory }: LocalMember) =>
  `pg_ctl start -D ${dataDirectory} -l ${dataDirectory}.log -o '-h ${host.address} -p ${postgresPort} -k ${socketDirectory}'`;

/** Their replication is asynchronous, as it is by PostgreSQL's default. */
async function startPlainServers(hosts: LocalHosts): Promise<void> {
  const [m1, m2] = [hosts.cluster.member("m1"), hosts.cluster.member("m2")];
  const rules = `local all postgres peer\nhost replication postgres ${m2.host.address}/32 trust\nhost all all all scram-sha-256`;
  await hosts.on(
    "m1",
    `initdb -N -U postgres -D ${m1.dataDirectory} && echo '${rules}' > ${m1.dataDirectory}/pg_hba.conf && ${startOf(m1)}`,
  );
  const source = `-h ${m1.host.address} -p ${m1.postgresPort}`;
  await hosts.on("m2", `pg_basebackup ${source} -c fast -NR -D ${m2.dataDirectory} && ${startOf(m2)}`);
  await untilStandbyIs(hosts, "async");
}

function untilStandbyIs(hosts: LocalHosts, state: string): Promise<void> {
  const query = "psql -XAtc 'SELECT sync_state FROM pg_stat_replication'";
  return hosts.until(`the standby is ${state}`, async () => (await hosts.on("m1", query)) === state);
}

/** Automatic failover would lose commits that the former setup kept. */
async function expectAsynchronousServerRefused(hosts: LocalHosts): Promise<void> {
  const started = () => hosts.on("m1", "psql -XAtc 'SELECT pg_postmaster_start_time()'");
  const before = await started();
  await expect(hosts.on("m1", ADOPT)).rejects.toThrow("--durability");
  expect(await started()).toBe(before);
  expect((await hosts.now()).reign).toBeNull();
}

/** The servers listen on one address each, and their rules admit everybody who reaches that. */
async function expectWiderListeningRefused(hosts: LocalHosts): Promise<void> {
  const { stdout, exitCode } = await hosts.ask(hosts.cluster.member("m1"), "adopt", "m1", "--dry-run");
  expect(exitCode).toBe(3);
  for (const { host, postgresPort } of hosts.cluster.members)
    expect(stdout).toContain(`listen = "${host.address}:${postgresPort}"`);

  hosts.editFiles((text) => text.replace(/^advertise( = .*\nsocket-dir)/m, "listen$1"));
  for (const member of hosts.cluster.members) await hosts.cluster.killMemberProcess(member);
  await hosts.startMembers();
}

function untilServersAreFound(hosts: LocalHosts): Promise<void> {
  return hosts.until("the members have found both servers", async () => {
    const { stdout } = await hosts.ask(hosts.cluster.member("m1"), "adopt", "m1", "--dry-run");
    return stdout.includes(wording("servers-its-standby-is-taken-over"));
  });
}

export const BY_ADOPTION: Route<LocalHosts> = {
  title: "from adopt, which refuses the server until it has a synchronous standby",
  refusal: LocalHosts.refusal(),
  make: () => new LocalHosts(),
  async setUp(hosts) {
    await startPlainServers(hosts);
    hosts.editFiles((text) => text.replace(/^listen( = .*\nsocket-dir)/m, "advertise$1"));
    await hosts.formByCommands();
    await untilServersAreFound(hosts);
    await expectWiderListeningRefused(hosts);
    await untilServersAreFound(hosts);
    await expectAsynchronousServerRefused(hosts);

    await hosts.on(
      "m1",
      `psql -Xc "ALTER SYSTEM SET synchronous_standby_names = '*'" && pg_ctl reload -D ${hosts.cluster.member("m1").dataDirectory}`,
    );
    await untilStandbyIs(hosts, "sync");
    expect(await hosts.on("m1", ADOPT)).toContain("does not require TLS");
    return { ...hosts.deployment, hasAdoptedRules: true };
  },
};
