/**
 * `make bench-api`: how long the API takes to answer, and how much it answers, beside Patroni's, in one run on the same three hosts
 * (network namespaces): reads of the whole cluster, and small changes (a tag of a member; of Patroni a
 * value of its configuration) that are agreed before the answer. Ours speaks
 * TLS and asks for a token; Patroni's, as Debian has it, does neither. Then what thousands of rules and roles cost ours.
 */
import { randomInt } from "node:crypto";
import { cpus, loadavg, release } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { systemClock } from "../../src/system/system-clock.ts";
import { NamespaceNetwork } from "../support/hosts/network-namespaces.ts";
import { measureAmounts } from "./api/amounts.ts";
import { type ApiReport, type ApiSample, markdown } from "./api/report.ts";
import { CleanUps } from "./clean-ups.ts";
import { AskedProcess } from "./consensus/asked-process.ts";
import type { Seen } from "./consensus/closed-loop.ts";
import type { HttpTarget, LoadRequest } from "./consensus/load-client.ts";
import { GuacamoleServers } from "./failover/rivals/guacamole.ts";
import { PatroniServers } from "./failover/rivals/patroni.ts";
import { patroniInstallations } from "./failover/rivals/patroni-installations.ts";
import { runAndExit, say, testedPostgres, wholeNumber } from "./program.ts";
import { publishTables } from "./publish.ts";

const ROOT = resolve(import.meta.dir, "../..");

const HELP = `make bench-api ARGS="[options]"

Reads of the cluster's state and small committed changes, by one client and by eight, through guacamole's and Patroni's API (about 3 min);
and, for guacamole only, the cost of many pg_hba.conf rules and many declared roles (about 2 min more).

  --seconds N   how long each load is measured (4)
  --rounds N    rounds of each load, the products in turn; medians are reported (3)
  --rules N     number of pg_hba.conf rules (2000)
  --roles N     number of declared roles (10000)
  --only WHAT   'speed' or 'amounts': only that part
  --keep-logs D keep the logs of guacamole's members in this directory
  --publish     rewrite the tables of docs/benchmarks.md

It needs root, for network namespaces. Patroni and etcd are those on PATH, or else those of Debian's unstable, which are unpacked in
.tools; without them guacamole is measured alone.
`;

const WARM_UP_MS = 1_000;
const CLIENTS = [1, 8] as const;
/** Far more than there are clients: Patroni writes nothing to etcd for a value that it has already. */
const VALUES = Array.from({ length: 99 }, (_, index) => index + 1);
/** Long enough for several looks at what is declared. */
const STEADY_MS = 10_000;

const { values: flags } = parseArgs({
  options: {
    seconds: { type: "string", default: "4" },
    rounds: { type: "string", default: "3" },
    rules: { type: "string", default: "2000" },
    roles: { type: "string", default: "10000" },
    only: { type: "string", default: "" },
    "keep-logs": { type: "string" },
    publish: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});

if (flags.publish && flags.only !== "") {
  process.stderr.write(
    "bench: the table of docs/benchmarks.md holds all of it: --publish goes without --only\n",
  );
  process.exit(2);
}
if (flags.help) {
  process.stdout.write(HELP);
  process.exit();
}

const cleanUps = new CleanUps();
await runAndExit(main, cleanUps);

interface Subject {
  readonly name: string;
  readonly target: HttpTarget;
}

async function main(): Promise<void> {
  const refusal = NamespaceNetwork.refusal();
  if (refusal !== null) throw new Error(refusal);
  const { binDirectory, postgresVersion } = testedPostgres();
  const place = `PostgreSQL ${postgresVersion}, ${cpus().length} cores, Linux ${release()}, Bun ${Bun.version}`;
  say(`bench: ${place}`);
  const common = { mode: "sync", binDirectory, postgresVersion, parameters: {}, clock: systemClock } as const;
  const samples: ApiSample[] = [];
  const versions: string[] = [];
  const subjects: Subject[] = [];

  const ours = new GuacamoleServers({
    ...common,
    tuning: "default",
    binary: resolve(process.env["TESTED_BINARY"] ?? join(ROOT, "dist/guacamole")),
    integer: (min, max) => randomInt(min, max + 1),
    logsDirectory: flags["keep-logs"] ?? null,
  });
  cleanUps.add(() => ours.remove());
  say("bench: guacamole comes up");
  await ours.bringUp();
  versions.push(ours.version);
  subjects.push(...(await ourSubjects(ours)));

  const isSpeed = flags.only !== "amounts";
  const [installation] = patroniInstallations(common.postgresVersion);
  if (!isSpeed) say("bench: amounts only");
  else if (installation === undefined) say("bench: Patroni or etcd is not here; ours is measured alone");
  else {
    const patroni = new PatroniServers("default", common, installation);
    cleanUps.add(() => patroni.remove());
    say("bench: Patroni comes up");
    await patroni.bringUp();
    versions.push(patroni.version);
    subjects.push({ name: "Patroni", target: patroniTarget(await patroni.leaderOrigin()) });
  }

  const rounds = isSpeed ? wholeNumber("--rounds", flags.rounds) : 0;
  for (let round = 1; round <= rounds; round += 1) {
    for (const subject of subjects) samples.push(...(await measure(subject, round)));
  }
  const amounts =
    flags.only === "speed"
      ? []
      : await measureAmounts(ours, {
          rules: wholeNumber("--rules", flags.rules),
          roles: wholeNumber("--roles", flags.roles),
          steadyMs: STEADY_MS,
          say,
        });
  const atWallMs = Date.now();
  const report: ApiReport = {
    place,
    versions,
    samples,
    rounds,
    seconds: Number(flags.seconds),
    amounts,
    load: loadavg()[0] ?? 0,
    atWallMs,
  };
  process.stdout.write(`\n${markdown(report)}\n`);
  if (flags.publish) publishTables("api", markdown(report));
}

/** The leader agrees by itself; another member hands a change on. */
async function ourSubjects(ours: GuacamoleServers): Promise<readonly Subject[]> {
  const { leader } = await ours.leaders();
  const other = ours.servers.find(({ name }) => name !== leader)?.name ?? leader;
  return [
    { name: "guacamole, Raft leader", target: ourTarget(ours, leader) },
    { name: "guacamole, follower", target: ourTarget(ours, other) },
  ];
}

function ourTarget(ours: GuacamoleServers, name: string): HttpTarget {
  const { origin, token, caPem } = ours.access(name);
  const priority = (failoverPriority: number): string => JSON.stringify({ failoverPriority });
  return {
    kind: "http",
    origin,
    headers: { authorization: `Bearer ${token}` },
    caPem,
    read: "/v1/cluster",
    write: { method: "PATCH", path: `/v1/members/${name}`, bodies: VALUES.map(priority) },
  };
}

function patroniTarget(origin: string): HttpTarget {
  const lag = (bytes: number): string => JSON.stringify({ maximum_lag_on_failover: bytes });
  return {
    kind: "http",
    origin,
    headers: {},
    caPem: null,
    read: "/cluster",
    write: { method: "PATCH", path: "/config", bodies: VALUES.map((value) => lag(1_048_576 + value)) },
  };
}

async function measure({ name, target }: Subject, round: number): Promise<readonly ApiSample[]> {
  const client = new AskedProcess<LoadRequest>({
    name: `clients of ${name}`,
    command: [process.execPath, join(import.meta.dir, "consensus/load-client.ts")],
  });
  try {
    await client.ask({ type: "target", target });
    const samples: ApiSample[] = [];
    for (const kind of ["read", "write"] as const) {
      for (const clients of CLIENTS) {
        const load = {
          clients,
          warmUpMs: WARM_UP_MS,
          measureMs: wholeNumber("--seconds", flags.seconds) * 1_000,
        };
        const seen = await client.ask<Seen>({ type: "load", kind, load });
        say(
          `bench: round ${round}, ${name}, ${kind}s by ${clients}: p50 ${seen.p50Ms.toFixed(2)} ms, p99 ${seen.p99Ms.toFixed(2)} ms, ${seen.perSecond.toFixed(0)}/s`,
        );
        samples.push({ subject: name, kind, ...seen });
      }
    }
    return samples;
  } finally {
    await client.end("SIGKILL");
  }
}
