/**
 * A password or a token that a command has withdrawn opens nothing after its round, nor after any later one. Each password is tried on every
 * server and pooler of both sites, and each token on every member of the cluster that issued it.
 */

import type { Host } from "../host.ts";
import { type Entrance, entrancesOf } from "../judges/access.ts";
import { insist } from "../operator.ts";
import { action, Finding, type Subject } from "../subject.ts";
import type { World } from "../world.ts";

export const LEAKED_PASSWORD = "leaked";
const NEW_PASSWORD = "fresh";
const ANSWER_MS_MAX = 10_000;

/** PostgreSQL and PgBouncer refuse a credential with these words. A login that fails with others, as on a server that is down, proves nothing. */
const FOR_THE_CREDENTIAL = /FATAL: .*(authentication failed|is not permitted to log in|no such user)/;

/** Each way is a list of commands for a role or token of that name. The last one withdraws. */
const WAYS = {
  password: (name: string) => [`role password ${name} --stdin`],
  lock: (name: string) => [`role set ${name} --no-login`],
  expiry: (name: string) => [`role set ${name} --valid-until 2001-01-01T00:00:00Z`],
  rotation: (name: string) => [`role rotate ${name} --stdin --overlap 0s`],
  "lock-in-overlap": (name: string) => [
    `role rotate ${name} --stdin --overlap 24h`,
    `role set ${name} --no-login`,
  ],
  drop: (name: string) => [`role drop ${name} --yes`],
  token: (name: string) => [`token revoke ${name}`],
};

/** Any other text says why an attempt has proven nothing. */
type Verdict = "admitted" | "refused" | (string & {});

interface Attempt {
  /** The words name the credential and the place, and are the same in each round. */
  readonly what: string;
  readonly host: Host;
  readonly make: () => Promise<Verdict>;
}

function withPassword({ host, port, database }: Entrance, login: string): Attempt {
  const place = `host=${host.link.address} port=${port} dbname=${database} sslmode=require`;
  const make = async () => {
    const { exitCode, stderr } = await host.run(
      ["psql", "-Xwc", "select 1", `${place} ${login}`],
      "",
      ANSWER_MS_MAX,
    );
    if (exitCode === 0) return "admitted";
    return FOR_THE_CREDENTIAL.test(stderr) ? "refused" : stderr;
  };
  return { what: `${login} on ${host.name}:${port}/${database}`, host, make };
}

function withToken(host: Host, name: string, token: string): Attempt {
  const make = () =>
    fetch(`https://${host.link.address}:8008/v1/spec`, {
      headers: { authorization: `Bearer ${token}` },
      // The soak replaces the cluster's CA, and only the answer to the token matters here.
      tls: { rejectUnauthorized: false },
      keepalive: false,
      signal: AbortSignal.timeout(ANSWER_MS_MAX),
    }).then(
      ({ ok, status }) => (ok ? "admitted" : status === 401 ? "refused" : `it answers ${status}`),
      String,
    );
  return { what: `the token ${name} on ${host.name}`, host, make };
}

/** The books of a new subject are empty. */
export const subject = (): Subject => {
  let leavers = 0;
  /** Each of these names has a password and a token that were seen to work, and waits for its step. */
  const waiting: { readonly name: string; readonly token: string }[] = [];
  const [logins, dropped]: [string[], string[]] = [[], []];
  const tokens = new Map<string, string>();
  const refusedBefore = new Set<string>();

  const withdraw = action({
    name: "withdraw",
    kind: "operator",
    weight: 2,
    choices: { by: Object.keys(WAYS) as (keyof typeof WAYS)[] },
    async prepare(world) {
      const name = `leaver${++leavers}`;
      await insist(world, ["role", "set", name, "--login"]);
      await insist(world, ["role", "password", name, "--stdin"], { input: LEAKED_PASSWORD });
      const made = await insist(world, ["token", "create", name, "--scope", "viewer", "--output", "json"]);
      const { token } = JSON.parse(made.stdout) as { token: string };
      const attempts = [
        ...(await entrancesOf(world))
          .filter(({ host }) => !world.delayed.has(host))
          .map((entrance) => withPassword(entrance, `user=${name} password=${LEAKED_PASSWORD}`)),
        ...[...world.members].map((host) => withToken(host, name, token)),
      ];
      for (const { what, make } of attempts)
        await world.comesTrue("a credential works until it is withdrawn", async () => {
          const verdict = await make();
          return verdict === "admitted" ? null : `${what}: ${verdict}`;
        });
      waiting.push({ name, token });
    },
    async run(scene, { by }) {
      const leaver = waiting.shift();
      if (leaver === undefined) throw new Error("each step has prepared a role");
      const { name, token } = leaver;
      if (by === "lock-in-overlap") scene.world.expectedWarnings.add("passwords-overlap");
      for (const line of WAYS[by](name))
        if ((await scene.operate(line.split(" "), { input: NEW_PASSWORD })).outcome !== "done") return;
      if (by === "token") tokens.set(name, token);
      else logins.push(`user=${name} password=${LEAKED_PASSWORD}`);
      if (by === "lock-in-overlap") logins.push(`user=${name}_a password=${NEW_PASSWORD}`);
      if (by === "drop") dropped.push(name);
    },
  });

  async function judge(world: World): Promise<void> {
    if (logins.length + tokens.size === 0) return;
    // These attempts cause the warning, and the refusals are intended.
    world.expectedWarnings.add("pooler-role-refused");
    // A restore brings back the roles of its time. guacamole then repeats each withdrawal, but only locks a dropped role.
    if (world.setBack !== null) {
      refusedBefore.clear();
      for (const name of dropped) await insist(world, ["role", "drop", name, "--yes"]);
    }
    const attempts = [
      ...(await entrancesOf(world))
        .flatMap((entrance) => logins.map((login) => withPassword(entrance, login)))
        // A delayed standby answers only for the withdrawals that it had replayed before its delay began.
        .filter(({ what, host }) => !world.delayed.has(host) || refusedBefore.has(what)),
      ...[...world.members].flatMap((host) =>
        [...tokens].map(([name, token]) => withToken(host, name, token)),
      ),
    ];
    // A standby may not have replayed a withdrawal yet, so only a place that has refused before gets no time.
    for (const { what, make } of attempts) {
      await world.comesTrue("a withdrawn credential is refused everywhere", async () => {
        const verdict = await make();
        if (verdict === "admitted" && refusedBefore.has(what))
          throw new Finding("a withdrawn credential stays refused", `${what} is admitted again`);
        return verdict === "refused" ? null : `${what}: ${verdict}`;
      });
      refusedBefore.add(what);
    }
    world.say(`all ${attempts.length} attempts with withdrawn credentials are refused`);
  }

  return { actions: [withdraw], judge };
};
