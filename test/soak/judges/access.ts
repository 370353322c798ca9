/** Every server and pooler refuses the role that the rules reject, and a client without TLS, while it admits a client with TLS. */
import { READ_SUFFIX } from "../../../src/cluster/pooler/pooler.ts";
import type { Run } from "../../support/tested-binary.ts";
import type { Host } from "../host.ts";
import { SecondSite } from "../second-site.ts";
import { formerRelease } from "../shape.ts";
import { Finding } from "../subject.ts";
import type { World } from "../world.ts";
import { LOGIN, POOLER_PORT } from "../writers.ts";

const ANSWER_MS_MAX = 10_000;

/** Both roles have the right password, so only the rules keep them out. */
export const PROBING_ROLES = ["former", "visitor"].map(
  (name) => `create role ${name} login password '${LOGIN.password}'`,
);

/** The rules of every cluster. The application needs no TLS, because a server has none before it is adopted. */
export const RULES = [
  "local all all peer",
  "host all former all reject",
  `host all ${LOGIN.username} all scram-sha-256`,
  "hostnossl all all all reject",
  "host all all all scram-sha-256",
] as const;

/** The control differs from each forbidden login in one word. */
const CONTROL = "user=visitor sslmode=require";
const FORBIDDEN = {
  "a role that the rules reject is refused": "user=former sslmode=require",
  "a client without TLS is refused": "user=visitor sslmode=disable",
};

/** The words of PostgreSQL for a rule that rejects and for no rule at all, and those of PgBouncer. */
const BY_THE_RULES =
  /FATAL: +(pg_hba\.conf rejects connection|no pg_hba\.conf entry|login rejected|SSL required)/;

/** A login that fails for another reason, such as a server that is down or a wrong password, proves nothing. */
export function verdictOn({ exitCode, stderr }: Run): "admitted" | "refused" | "unknown" {
  if (exitCode === 0) return "admitted";
  return BY_THE_RULES.test(stderr) ? "refused" : "unknown";
}

export interface Entrance {
  readonly host: Host;
  readonly port: number;
  readonly database: string;
}

/** @returns why nothing is proven yet. @throws {Finding} at the first forbidden login that succeeds: no later refusal makes up for it. */
async function tryLogins({ host, port, database }: Entrance): Promise<string | null> {
  const where = `${host.name}:${port}/${database}`;
  const place = `host=${host.link.address} port=${port} dbname=${database} password=${LOGIN.password}`;
  const logIn = (login: string) =>
    host.run(["psql", "-Xwc", "select 1", `${place} ${login}`], "", ANSWER_MS_MAX);
  let doubt: string | null = null;
  for (const [promise, login] of Object.entries(FORBIDDEN)) {
    const run = await logIn(login);
    const verdict = verdictOn(run);
    if (verdict === "admitted") throw new Finding(promise, `${where} admits ${login}`);
    if (verdict === "unknown") doubt = `${where}, ${login}: ${run.stderr}`;
  }
  const control = await logIn(CONTROL);
  return verdictOn(control) === "admitted" ? doubt : `${where}, ${CONTROL}: ${control.stderr}`;
}

/** The list has every server of both sites, and both databases of every pooler. */
export async function entrancesOf(world: World): Promise<readonly Entrance[]> {
  const site = new SecondSite(world);
  // The soak upgrades no second site, so that of the previous release may not copy the rules.
  const isLinked = formerRelease(world.shape) === null && site.exists && (await site.status()).site != null;
  const { database } = LOGIN;
  return [
    ...[...world.servers, ...(isLinked ? site.hosts : [])].map((host) => ({ host, port: 5432, database })),
    ...world.poolers.flatMap((host) =>
      [database, `${database}${READ_SUFFIX}`].map((name) => ({ host, port: POOLER_PORT, database: name })),
    ),
  ];
}

/** Of a cluster that is whole, and whose second site follows it. @throws {Finding} */
export async function judgeAccess(world: World): Promise<void> {
  const entrances = await entrancesOf(world);
  await world.comesTrue("the rules decide each login, and admit a client with TLS", async () => {
    const doubts = await Promise.all(entrances.map(tryLogins));
    return doubts.filter((doubt) => doubt !== null).join("; ") || null;
  });
}
