import { describe, expect, test } from "bun:test";
import { dirname, resolve } from "node:path";
import { ok } from "../../../../src/base/result.ts";
import type { AccessFacts } from "../../../../src/cluster/adopt/access-facts.ts";
import { combineParts } from "../../../../src/cluster/adopt/part.ts";
import { displayedRule } from "../../../../src/cluster/adopt/read-rules.ts";
import { resolveRules } from "../../../../src/cluster/adopt/resolve-rules.ts";
import { planRules } from "../../../../src/cluster/adopt/rules.ts";
import type { AccessSpec } from "../../../../src/cluster/hba/hba-rule.ts";
import { renderHba, renderIdent } from "../../../../src/postgres/hba/render-hba.ts";
import { accessOf } from "../../../support/adopt/slots-and-rules.ts";
import { takeoverOf } from "../../../support/adopt/takeover.ts";
import { verbatim, wording } from "../../../support/wording/wording.ts";

function planned(hosts: readonly AccessFacts[], present?: AccessSpec) {
  const seen = takeoverOf(
    {},
    hosts.slice(1).map(() => ({})),
    hosts.map((access) => ({ access })),
  );
  const spec = { ...seen.state.spec, ...(present === undefined ? {} : { access: present }) };
  const plan = combineParts([planRules({ ...seen, state: { ...seen.state, spec } })]);
  const { access } = plan.spec(spec);
  const rules = access?.hba.map((rule) => [...(rule.members ?? []), displayedRule(rule)].join(": "));
  const said = (subject: string) =>
    plan.changes
      .filter((each) => each.subject.startsWith(subject))
      .map(({ member, before, after }) => `${member}: ${before} -> ${after}`);
  return { ...plan, access, rules, said };
}

function resolved(files: Readonly<Record<string, string>>): AccessFacts {
  const found = resolveRules("/etc/hba", {
    pathOf: (name, from) => resolve(dirname(from), name),
    read: (path) => ok(files[path] ?? null),
    list: (path) => ok(Object.keys(files).filter((file) => dirname(file) === path)),
  });
  return { ...accessOf(""), hba: { ...found, edited: [] } };
}

describe("files that rules name", () => {
  test("are read in their places, each from the folder of the file that names it", () => {
    const plan = planned([
      resolved({
        "/etc/hba": 'include_dir d\ninclude_if_exists none\nlocal "@all" all peer',
        "/etc/d/2.conf": "local all \\\n @names,eve md5",
        "/etc/d/1.conf": "local all first reject",
        "/etc/d/.hidden.conf": "nonsense",
        "/etc/d/names": 'ann, "all" # bob\n@../more',
        "/etc/more": "+staff",
      }),
    ]);
    expect(plan.rules).toEqual([
      "local all first reject",
      'local all ann,"all",+staff,eve md5',
      'local "@all" all peer',
    ]);
    expect(plan.said("/etc/more")).toHaveLength(1);
  });

  test("may have more names than one rule", () => {
    const names = Array.from({ length: 450 }, (_, at) => `user${at}`);
    const { access } = planned([
      resolved({ "/etc/hba": "local all @names md5", "/etc/names": names.join("\n") }),
    ]);
    expect(access?.hba.flatMap(({ users }) => users)).toEqual(names);
  });

  test("are obstacles where they are missing or name themselves", () => {
    const { obstacles } = planned([
      resolved({ "/etc/hba": "local all @gone md5\nlocal all @loop md5", "/etc/loop": "@loop" }),
    ]);
    expect(obstacles).toEqual([
      expect.stringContaining(
        wording(
          "on-correct-it-and-reload-postgresql",
          "m1",
          `/etc/hba:1: ${wording("there-is-no-file", "/etc/gone")}`,
        ),
      ),
      expect.stringContaining(`/etc/hba:2: ${wording("is-nested-more-than-files", "/etc/loop")}`),
    ]);
  });
});

describe("the rules of a takeover", () => {
  test("keep a standby's own before those that it gets from the primary, and name both", () => {
    const primary = accessOf("local all postgres peer\nhost all app all md5\nhost all all all reject");
    const standby = accessOf("local all postgres peer\nhost all app all reject\nhost all all all reject");
    const plan = planned([primary, standby, primary]);
    expect(plan.rules).toEqual([
      verbatim("local all postgres peer"),
      "m2: host all app all reject",
      "host all app all md5",
      "host all all all reject",
    ]);
    expect(plan.said("rule")).toEqual([
      `m2: host all app all reject -> ${wording("with-members", "host all app all reject", "m2")}`,
      `m2: ${wording("rule-not-there")} -> host all app all md5`,
    ]);
  });

  test("let no standby's entry into a map that the primary uses", () => {
    const hba = "local all all peer map=staff";
    const standby = accessOf(
      `local all bi peer map=bi\n${hba}`,
      "staff ann app\nstaff eve postgres\nbi bob bi",
    );
    const plan = planned([accessOf(hba, "staff ann app"), standby]);
    expect(plan.access?.identMaps?.map(({ systemUser }) => systemUser)).toEqual(["ann", "bob"]);
    expect(plan.said(wording("map-entry"))).toEqual(["m2: staff eve postgres -> gone"]);
  });

  test("replace those that were in the cluster, and name what goes", () => {
    const earlier = planned([accessOf("host all old all trust")]).access;
    const plan = planned([accessOf("host all all all md5")], earlier);
    expect(plan.rules).toEqual(["host all all all md5"]);
    expect(plan.said("rule")).toEqual(["null: host all old all trust -> gone"]);
  });

  test("name how postgres got in on the socket, and what TLS switches on", () => {
    const hba =
      "local sales all md5\nlocal all app md5\nlocal all all trust\nlocal all all reject\nhostssl all all all trust";
    const plan = planned([{ ...accessOf(hba), hasTls: false }]);
    expect(plan.said("login").join()).toStartWith(
      `m1: local sales all md5; ${verbatim("local all all trust")} -> ${wording("system-users", "root and postgres")}`,
    );
    expect(plan.said("rule").join()).toContain(
      `${wording("matches-nobody")} -> ${wording("matches-clients-that-tls", "use")}`,
    );
  });

  test("show no secret, also not in an error", () => {
    const ldap = (secret: string) =>
      accessOf(`host all all all ldap ldapserver=a ldapbasedn=b ldapbindpasswd=${secret}`);
    const plans = [planned([ldap("sesame"), ldap("sesame2")]), planned([ldap("open sesame")])];
    expect(plans.map(({ obstacles }) => obstacles.length)).toEqual([0, 1]);
    expect(JSON.stringify(plans.map(({ changes, obstacles }) => [changes, obstacles]))).not.toContain(
      "sesame",
    );
    expect(JSON.stringify(plans[0]?.access)).toContain("sesame2");
  });

  test("of a server that guacamole has let go are without guacamole's own", () => {
    const plan = planned([
      accessOf(renderHba({ hba: ["host all all all md5"] }), renderIdent(["root"], undefined, null)),
    ]);
    expect([plan.obstacles, plan.rules, plan.access?.identMaps]).toEqual([
      [],
      ["host all all all md5"],
      undefined,
    ]);
  });
});

test("the plan says so if the server's rules undo the TLS that the cluster requires", () => {
  const stepsFor = (rules: string, formed: { readonly requiresTls?: "everywhere" }) => {
    const seen = takeoverOf({}, [], [{ access: accessOf(rules) }]);
    return planRules({ ...seen, state: { ...seen.state, ...formed } }).toDo;
  };
  const [plain, formed] = ["host all all all scram-sha-256", { requiresTls: "everywhere" }] as const;
  expect(stepsFor(plain, formed)).toEqual([expect.stringContaining("all all reject --at 1'")]);
  expect(stepsFor(plain, {})).toEqual([]);
  expect(stepsFor("hostssl all all all md5\nhost all all 127.0.0.1/32 md5", formed)).toEqual([]);
});
