import { expect, test } from "bun:test";
import { describeChanges } from "../../../../src/api/spec/describe-versions.ts";
import { renderChanges } from "../../../../src/cli/spec/render-spec.ts";
import { defaultHidingRule } from "../../../../src/cluster/spec/secrets.ts";
import { changesBetween } from "../../../../src/cluster/spec/spec-history.ts";
import { clusterState } from "../../../support/situation.ts";

const shown = (before: unknown, after: unknown) =>
  renderChanges(describeChanges(clusterState(), changesBetween(before, after), defaultHidingRule({})), "");

const withRule = (address: string, method: string, options = {}) => ({
  access: {
    hba: [{ type: "hostssl", databases: ["orders"], users: ["app", "warehouse"], address, method, options }],
  },
});

test("a changed rule is shown whole, on both sides", () => {
  expect(shown(withRule("10.1.0.0/24", "scram-sha-256"), withRule("10.0.0.0/8", "md5"))).toMatch(
    /10\.1\.0\.0\/24.*scram-sha-256.* -> .*10\.0\.0\.0\/8.*md5/,
  );
});

test("a secret that is replaced is shown as changed", () => {
  const withPassword = (password: string) => ({ declared: { roles: { app: { password } } } });
  expect(shown(withPassword("one"), withPassword("other"))).toEndWith("*** -> *** (changed)\n");
});

test("secrets are masked at the end of long values too", () => {
  const padding = "x".repeat(100);
  const options = { ldapbindpasswd: "hush1", radiussecrets: "hush2", ldapurl: "ldap://ann:hush3@dir/dc=a" };
  const cluster = {
    archive_command: `${padding} --key hush4`,
    "app.remote": `host=${padding} password=hush5`,
  };
  const after = { ...withRule("10.0.0.0/8", "ldap", options), postgres: { parameters: { cluster } } };
  for (const text of [shown({}, after), shown(after, withRule("10.0.0.0/8", "md5"))]) {
    expect(text).not.toContain("hush");
    expect(text).toContain(`host=${padding} password=***`);
    expect(text).toContain("@dir/dc=a");
  }
});
