/** Which servers real drivers accept with the strings of `guacamole dsn`. docs/reference/drivers.md states these results. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { chmodSync, copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import {
  type ConnectionRequest,
  connectionString,
  driverOptions,
} from "../../../src/cli/status/connection-string.ts";
import { ORDERS_TABLE, RunningApplication } from "../../support/applications/application.ts";
import { whyNoApplications } from "../../support/applications/install.ts";
import { STACKS } from "../../support/applications/stacks.ts";
import { newestPostgres } from "../../support/cluster-life.ts";
import { CompanyCa } from "../../support/identity/company-ca.ts";
import { freePort } from "../../support/ports-in-turn.ts";
import { PlainServers } from "../../support/postgres/plain-servers.ts";
import {
  Application,
  buildGoProgram,
  DRIVERS,
  type Driver,
  NODE_POSTGRES,
  whyNoLibPq,
} from "../../support/status/drivers.ts";
import { untilTrue } from "../../support/until.ts";

const root = mkdtempSync(join(tmpdir(), "guacamole-printed-tls-"));
const servers = new PlainServers(newestPostgres());
const [ca, otherCa] = [new CompanyCa(join(root, "ca")), new CompanyCa(join(root, "other-ca"))];
/** PDO and DBD::Pg get no semicolon. */
const ODD_CA_FILE = join(root, `a b'c"d\\e&f=g#h%41+é?db=.crt`);
const [OWN_PORT, STRANGER_PORT] = [freePort(), freePort()];
const OWN = `127.0.0.1:${OWN_PORT}`;
/** The same server, at an address that its certificate does not name. */
const MISNAMED = `127.0.0.2:${OWN_PORT}`;
const STRANGER = `127.0.0.1:${STRANGER_PORT}`;

beforeAll(async () => {
  copyFileSync(ca.rootFile, ODD_CA_FILE);
  const { certificateFile, keyFile } = ca.issue("m1", { names: "DNS:localhost,IP:127.0.0.1" });
  const own = await servers.copy("own");
  own.append("server.crt", readFileSync(certificateFile, "utf8"));
  own.append("server.key", readFileSync(keyFile, "utf8"));
  chmodSync(join(own.directory, "server.key"), 0o600);
  const rules = ["local all all", "hostssl all postgres all", "hostnossl all plain all"];
  writeFileSync(join(own.directory, "pg_hba.conf"), rules.map((rule) => `${rule} trust\n`).join(""));
  own.port = OWN_PORT;
  await own.start("primary", { ssl: "on", listen_addresses: "127.0.0.1,127.0.0.2", port: `${OWN_PORT}` });
  own.sql(`CREATE ROLE plain LOGIN; ${ORDERS_TABLE}`);
  await servers.primary({ listen_addresses: "127.0.0.1", port: `${STRANGER_PORT}` }, "stranger");
});

afterAll(async () => {
  await servers.remove();
  rmSync(root, { recursive: true });
});

const [PSYCOPG2, PGX] = ["psycopg2", "pgx"].map((name) => DRIVERS.find((each) => each.name === name)) as [
  Driver,
  Driver,
];
const LIB_PQ: Driver = {
  name: "lib/pq",
  format: "uri",
  refusal: whyNoLibPq,
  command: (directory) => [buildGoProgram(directory, "lib-pq-login")],
};
const CLIENTS: readonly Driver[] = [
  ...DRIVERS,
  ...(["uri", "keywords"] as const).flatMap((format) =>
    [PSYCOPG2, PGX, LIB_PQ].map((each) => ({ ...each, format })),
  ),
];

const ACCEPTS = "ok";
const NO_TLS = expect.stringMatching(/not support SSL|rejected SSL|refused TLS|SSL is not enabled/);
const WRONG_CA = expect.stringMatching(
  /certificate verify failed|unknown authority|PKIX path|local issuer|signature failure/,
);
const WRONG_NAME = expect.stringMatching(/127\.0\.0\.2.*(match|verified)|(match|valid for).*127\.0\.0\.2/s);

function print(format: ConnectionRequest["format"], address: string, more: Partial<ConnectionRequest>) {
  const request = {
    user: "postgres",
    database: "postgres",
    role: "primary",
    format,
    address,
    ...more,
  } as const;
  const dsn = connectionString({ members: [] } as unknown as ClusterDocument, request);
  return { dsn, options: driverOptions(request) ?? "" };
}

for (const driver of CLIENTS)
  describe.skipIf(driver.refusal !== null)(`${driver.name} with --format ${driver.format}`, () => {
    /** @param appended what a script adds to the printed string. */
    async function connect(address: string, more: Partial<ConnectionRequest> = {}, appended = "") {
      const printed = print(driver.format, address, more);
      const dsn = printed.dsn + appended;
      if (driver.name === LIB_PQ.name) {
        const { success, stdout } = Bun.spawnSync([...driver.command(root), dsn], { env: {} });
        return success ? ACCEPTS : stdout.toString();
      }
      const CA = readFileSync(ca.rootFile, "utf8");
      const application = new Application(driver.command(root), { CA, PGPASSWORD: "not asked for" });
      try {
        return await application.connect(driver, { ...printed, dsn });
      } finally {
        application.end();
      }
    }

    test("refuses a server without TLS", async () => {
      expect(await connect(OWN)).toBe(ACCEPTS);
      expect(await connect(STRANGER)).toEqual(NO_TLS);
    });

    test("gets in where the rules admit it only without TLS", async () => {
      expect(await connect(OWN, { user: "plain", tls: { mode: "disable", rule: 1 } })).toBe(ACCEPTS);
    });

    test("gets in with TLS where that depends on the client", async () => {
      expect(await connect(OWN, { tls: { mode: "depends", rule: 1 } })).toBe(ACCEPTS);
    });

    test("verifies the server with --ca-file", async () => {
      expect(await connect(OWN, { caFile: ODD_CA_FILE })).toBe(ACCEPTS);
      expect(await connect(OWN, { caFile: otherCa.rootFile })).toEqual(WRONG_CA);
      expect(await connect(STRANGER, { caFile: ca.rootFile })).toEqual(NO_TLS);
      expect(await connect(MISNAMED, { caFile: ca.rootFile })).toEqual(WRONG_NAME);
    });

    test("refuses a wrong CA if verify-full is appended to the string", async () => {
      const separator = ["pdo", "dbd-pg", "pgx", "keywords"].includes(driver.format) ? " " : "&";
      const opening = driver === NODE_POSTGRES ? "?" : separator;
      const verifying = (file: string) => `${opening}sslmode=verify-full${separator}sslrootcert=${file}`;
      expect(await connect(OWN, {}, verifying(ca.rootFile))).toBe(ACCEPTS);
      expect(await connect(OWN, {}, verifying(otherCa.rootFile))).toEqual(WRONG_CA);
      // Go's drivers take the first `sslmode` of a URI. With `require`, they check only a CA that is named.
      const takesFirst = driver.format === "uri" && driver.name !== PSYCOPG2.name;
      expect(await connect(MISNAMED, {}, verifying(ca.rootFile))).toEqual(takesFirst ? ACCEPTS : WRONG_NAME);
      expect((await connect(OWN, {}, `${opening}sslmode=verify-full`)) === ACCEPTS).toBe(takesFirst);
    });
  });

for (const stack of STACKS)
  test.skipIf(whyNoApplications() !== null)(
    `an application with ${stack.name} accepts only its own server`,
    async () => {
      async function commit(address: string, more: Partial<ConnectionRequest> = {}): Promise<string> {
        const printed = print(stack.format as ConnectionRequest["format"], address, more);
        const settings = { ...printed, ca: readFileSync(ca.rootFile, "utf8"), notices: "" };
        const application = new RunningApplication(stack, settings, "not asked for");
        try {
          const hasTried = () => application.hasEnded || application.requestsSince(0).flat().length > 0;
          await untilTrue("the application has tried to commit", hasTried);
          return application.countsSince(0).commits > 0 ? ACCEPTS : application.lastWords;
        } finally {
          await application.remove();
        }
      }
      expect(await commit(STRANGER)).toEqual(NO_TLS);
      expect(await commit(OWN, { caFile: ODD_CA_FILE })).toBe(ACCEPTS);
      expect(await commit(OWN, { caFile: otherCa.rootFile })).toEqual(WRONG_CA);
      expect(await commit(MISNAMED, { caFile: ca.rootFile })).toEqual(WRONG_NAME);
    },
  );
