import { afterAll, expect, test } from "bun:test";
import type { CliPorts } from "../../../../src/cli/client/ports.ts";
import { stateOf } from "../../api/fixture.ts";
import { startFakeMember } from "../fake-member.ts";

const member = await startFakeMember();
afterAll(() => member.close());

test("psql gets the primary's address, the caller's arguments and variables, and decides the exit code", async () => {
  const calls: unknown[] = [];
  const psql: CliPorts["psql"] = async (...call) => calls.push(call) * 3;
  const env = {
    GUACAMOLE_SOCKET: member.socketPath,
    GUACAMOLE_TOKEN: "gcm_secret",
    PGUSER: "ann",
    PGHOST: "other",
    PGHOSTADDR: "::1",
    PGSERVICE: "other",
  };
  const ran = await member.guacamole(["psql", "-U", "app", "orders", "-c", "SELECT 1", "--", "-o", "file"], {
    psql,
    env,
  });
  const [host, port] = stateOf().members[0]?.postgresAddress.split(":") ?? [];
  expect(ran).toEqual({ code: 3, out: "", err: "" });
  expect(calls).toEqual([
    [
      ["-U", "app", "orders", "-c", "SELECT 1", "-o", "file"],
      {
        GUACAMOLE_SOCKET: member.socketPath,
        PGUSER: "ann",
        PGHOST: host,
        PGPORT: port,
        PGTARGETSESSIONATTRS: "primary",
        PGCONNECT_TIMEOUT: "10",
      },
    ],
  ]);
});

test.each([
  ["-h db1 -c x", "-h db1 -c x"],
  ["-U app -- -h db1", "-U app -h db1"],
  ["-- -c x -- -orders", "-c x -- -orders"],
  ["-U app -- -c -- orders", "-U app -c -- orders"],
  ["orders -- -c --", "orders -c --"],
])("'psql %s' passes on '%s'", async (typed, passed) => {
  const calls: string[] = [];
  const psql: CliPorts["psql"] = async (args) => calls.push(args.join(" ")) * 3;
  expect((await member.guacamole(["psql", ...typed.split(" ")], { psql })).code).toBe(3);
  expect(calls).toEqual([passed]);
});

test("-h without a host prints the help", async () => {
  expect(await member.guacamole(["psql", "-h"])).toMatchObject({
    code: 0,
    out: expect.stringContaining("Usage:"),
  });
});

test("says so if psql is missing, or if there is no primary", async () => {
  expect(await member.guacamole(["psql"])).toMatchObject({ code: 2, err: expect.stringContaining("PATH") });
  member.fake.state = stateOf({ reign: null });
  expect(await member.guacamole(["psql"])).toMatchObject({
    code: 3,
    err: expect.stringContaining("no primary"),
  });
});
