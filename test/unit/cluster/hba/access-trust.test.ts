/** Rules for connections, by who said them: no rule of somebody without the scope `admin` makes a superuser of anybody. */
import { expect, test } from "bun:test";
import {
  checkPrivilegedRoleExposure,
  identEntriesInForce,
  rulesInForce,
  withUntrustedIndices,
} from "../../../../src/cluster/hba/access-trust.ts";
import type { AccessSpec, IdentMap } from "../../../../src/cluster/hba/hba-rule.ts";
import { parseHba, parseIdent, renderRuleLine } from "../../../../src/cluster/hba/hba-text.ts";

const POWERFUL = { boss: [], dba: ["staff"], pg_read_server_files: [], postgres: [] };

function accessOf(hba: string, maps = ""): AccessSpec {
  const [rules, entries] = [parseHba(hba), parseIdent(maps)];
  if (!rules.ok || !entries.ok) throw new Error("it cannot be read");
  return { revision: 1, hba: rules.value, identMaps: entries.value };
}

const NOBODY = accessOf("");

/** As PostgreSQL gets them, said by somebody without the scope `admin`. */
function linesOf(hba: string, maps = "", powerful: typeof POWERFUL | null = POWERFUL): readonly string[] {
  const said = withUntrustedIndices(NOBODY, accessOf(hba, maps), false);
  return rulesInForce(said, powerful).map(({ rule }) => renderRuleLine(rule).replace(/ +/g, " "));
}

const EVERYBODY = "+boss,+dba,+pg_read_server_files,+postgres";

test("privileged roles need their password if anybody but PostgreSQL vouches for them", () => {
  for (const method of ["trust", "ident", "ldap ldapprefix=y ldapserver=x", "pam", "gss"])
    expect(linesOf(`host all all 10.0.0.0/8 ${method}`)).toEqual([
      `host all ${EVERYBODY} 10.0.0.0/8 scram-sha-256`,
      `host all all 10.0.0.0/8 ${method}`,
    ]);
  expect(linesOf("hostssl all all all cert map=x clientcert=verify-full")[0]).toBe(
    `hostssl all ${EVERYBODY} all scram-sha-256 clientcert=verify-full`,
  );
  expect(linesOf("local replication dba,app,/^bo peer")[0]).toBe("local replication boss,dba scram-sha-256");
  expect(linesOf("host all +staff samenet trust")[0]).toBe("host all dba samenet scram-sha-256");
});

test("rules that PostgreSQL proves itself, and rules for other roles, stay as they are", () => {
  for (const line of [
    "host all all all scram-sha-256",
    "host all all all md5",
    "hostssl all all all cert",
    "host all all all reject",
    "host all app,/^rep all trust",
  ])
    expect(linesOf(line)).toEqual([line]);
});

test("until privileged roles are known, everybody needs a password", () => {
  expect(linesOf("host all app all trust", "", null)).toEqual(["host all app all scram-sha-256"]);
});

test("a rule keeps its mark until an admin removes it and adds it again", () => {
  const first = withUntrustedIndices(NOBODY, accessOf("host all dba all trust"), true);
  expect(first.untrusted).toBeUndefined();
  const second = withUntrustedIndices(
    first,
    accessOf("host all app all trust\nhost all dba all trust"),
    false,
  );
  expect(second.untrusted?.hba).toEqual([0]);
  // Sent back by an admin who changed something else.
  const third = withUntrustedIndices(second, accessOf("host all app all trust\nhost all x all md5"), true);
  expect(third.untrusted?.hba).toEqual([0]);
  expect(withUntrustedIndices(third, accessOf("host all x all md5"), true).untrusted).toBeUndefined();
  // An earlier version comes back with what was noted then.
  expect(withUntrustedIndices(NOBODY, second, true).untrusted?.hba).toEqual([0]);
});

test("without admin, nobody removes what keeps privileged roles away from a rule", () => {
  const hba = ["host all +staff 10.1.0.0/16 reject", "host all app all md5", "host all all 10.0.0.0/8 trust"];
  const present = withUntrustedIndices(NOBODY, accessOf(hba.join("\n")), true);
  const isOpened = (...lines: readonly (string | undefined)[]) => {
    const wanted = withUntrustedIndices(present, accessOf(lines.join("\n")), false);
    return !checkPrivilegedRoleExposure(present, wanted, POWERFUL).ok;
  };
  const [shut, app, open] = hba;
  expect(isOpened(app, open)).toBe(true);
  expect(isOpened(open, shut, app)).toBe(true);
  expect(isOpened("host all +staff 10.1.2.0/24 reject", app, open)).toBe(true);
  expect(isOpened(shut, open)).toBe(false);
  expect(isOpened(app, shut, open)).toBe(false);
  expect(isOpened("host all all all trust", shut, open)).toBe(false);
  expect(isOpened(shut, app)).toBe(false);
});

test("without admin, entries of maps lead to no privileged role", () => {
  const rule = "local all all peer map=staff";
  const present = withUntrustedIndices(NOBODY, accessOf(rule, "staff root dba"), true);
  const wanted = withUntrustedIndices(
    present,
    accessOf(rule, "staff root dba\nstaff eve boss\nstaff eve app"),
    false,
  );
  const usersOf = (entries: readonly IdentMap[]) => entries.map(({ databaseUser }) => databaseUser);
  expect(usersOf(identEntriesInForce(wanted, POWERFUL))).toEqual(["dba", "app"]);
  expect(usersOf(identEntriesInForce(wanted, null))).toEqual(["dba"]);
  expect(checkPrivilegedRoleExposure(present, wanted, POWERFUL).ok).toBe(true);
  for (const entry of ["staff /^(.*)$ \\1", "staff eve all", "staff eve +staff", "staff eve /^b"]) {
    const open = withUntrustedIndices(present, accessOf(rule, `staff root dba\n${entry}`), false);
    expect(checkPrivilegedRoleExposure(present, open, POWERFUL).ok).toBe(false);
    // An admin's rule that names such a map later opens nothing either.
    expect(rulesInForce(open, POWERFUL)[0]?.isApart).toBe(true);
  }
});
