/** `pg_hba.conf` as values: what is read, what is refused, what is written, which rule is met, which never is. */
import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { formatIpNetwork, parseIpNetwork, prefixOfMask } from "../../../../src/base/ip-network.ts";
import { covers, defaultPosition, lintRules } from "../../../../src/cluster/hba/hba-lint.ts";
import { type ConnectionAttempt, matchRule } from "../../../../src/cluster/hba/hba-match.ts";
import {
  accessForMembers,
  accessInForce,
  DEFAULT_RULES,
  INTERNAL_RULES,
  REPLICATION_ROLE,
} from "../../../../src/cluster/hba/hba-own.ts";
import { checkRule, HBA_TYPES, type HbaRule } from "../../../../src/cluster/hba/hba-rule.ts";
import {
  parseHba,
  parseIdent,
  renderHbaText,
  renderIdentLine,
  renderRuleLine,
} from "../../../../src/cluster/hba/hba-text.ts";
import { HBA_FILES } from "../../../support/hba/hba-files.ts";
import { clusterState } from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";

function read(text: string): readonly HbaRule[] {
  const parsed = parseHba(text);
  if (!parsed.ok) throw new Error(parsed.error.map(({ line, message }) => `${line}: ${message}`).join("\n"));
  return parsed.value;
}

function faultsOf(text: string): readonly string[] {
  const parsed = parseHba(text);
  return parsed.ok ? [] : parsed.error.map(({ line, message }) => `${line}: ${message}`);
}

describe("files of real hosts", () => {
  test.each(Object.entries(HBA_FILES))("%s: the written file means the same", (_name, text) => {
    const rules = read(text);
    expect(rules.length).toBeGreaterThan(0);
    expect(read(renderHbaText(rules))).toEqual(rules);
    expect(renderHbaText(read(renderHbaText(rules)))).toBe(renderHbaText(rules));
  });

  test("have netmasks that become prefixes", () => {
    expect(read(HBA_FILES["netmasks"] ?? "").map(({ address }) => address)).toEqual([
      "192.168.12.10/32",
      "192.168.0.0/16",
      "fe80::/64",
    ]);
  });

  test("have quotes that remove the meaning of a keyword, and stay only where they matter", () => {
    expect(read(HBA_FILES["quoting"] ?? "")).toMatchObject([
      { databases: ['"all"', '"replication"'], users: ['"all"'] },
      { databases: ['"My Database"', '"say ""hi"""'], users: ['"Anna #1"'], address: "host.example.org" },
      { databases: ["db-1", "db-2", "db-3"], users: ["app"], address: "10.0.0.0/8" },
    ]);
    expect(read('host "sales" "+x","y" all md5')).toMatchObject([
      { databases: ["sales"], users: ['"+x"', "y"] },
    ]);
  });

  test("have groups whose names need quotes", () => {
    const parsed = parseHba('host all +"my group","+my role",+"plain" all reject');
    expect(parsed.ok && parsed.value[0]?.users).toEqual(['+"my group"', '"+my role"', "+plain"]);
  });

  test("can have lines that continue after a backslash, also in comments", () => {
    expect(read(HBA_FILES["continued"] ?? "")).toEqual([
      {
        type: "host",
        databases: ["accounts", "billing", "reporting"],
        users: ["reader", "writer"],
        address: "10.9.8.0/24",
        method: "scram-sha-256",
        comment: "read by the whole team",
      },
    ]);
  });

  test("have comments that belong to the next rule, or to the rule of their line", () => {
    const [first, second] = read("# one\n#\n# two\nlocal all all peer # three\nlocal all x peer");
    expect(first?.comment).toBe("one\n\ntwo\nthree");
    expect(second?.comment).toBeUndefined();
    expect(read("# a\\ \nlocal all all peer")).toHaveLength(1);
    expect(read(renderHbaText([{ ...(second ?? fail()), comment: "ends in \\" }]))).toHaveLength(1);
  });

  test("name roles and members of a rule in a comment that is kept", () => {
    const rules = read(
      "# reports\n# guacamole: roles=standby members=m2,m1\nhost all reports all scram-sha-256",
    );
    expect(rules).toMatchObject([{ comment: "reports", roles: ["standby"], members: ["m1", "m2"] }]);
    expect(read(renderHbaText(rules))).toEqual(rules);
    expect(faultsOf("# guacamole: role=standby\nlocal all all peer")).toHaveLength(1);
  });
});

function fail(): never {
  throw new Error("there is no such rule");
}

describe("comments never prevent a rule from being read", () => {
  test("below a head as initdb writes it: the rule keeps its own comment", () => {
    const head = Array.from(
      { length: 80 },
      (_, at) => `# line ${at} of what this file is and how it is read`,
    );
    const text = `${head.join("\n")}\n\n# TYPE\tDATABASE\n\n# "local" is for sockets\nlocal all all peer\nhost all all ::1/128 md5`;
    const [first, second] = read(text);
    expect(first).toMatchObject({ type: "local", comment: '"local" is for sockets' });
    expect(second?.comment).toBeUndefined();
  });

  test("with tabs and other control characters, and longer than allowed", () => {
    const [rule] = read("#host\tall\tall\nhost all all 10.0.0.0/8 md5 # office\tnorth\f");
    expect(rule?.comment).toBe("host all all\noffice north");
    const long = `${"x".repeat(1_500)}\n# ${"y".repeat(1_500)}`;
    expect(read(`# ${long}\nlocal all all peer`)[0]?.comment).toBe("y".repeat(1_500));
    expect(read(`# ${"z".repeat(5_000)}\nlocal all all peer`)[0]?.comment).toHaveLength(2_000);
  });

  test("after a byte-order mark, and with the line ends of an old Macintosh", () => {
    expect(read("\ufeff# who\nlocal all all peer")).toHaveLength(1);
    expect(read("# who\rlocal all all peer\rhost all all all md5\r")).toHaveLength(2);
    expect(parseIdent("\ufeffkrb ann@EXAMPLE.COM ann")).toMatchObject({ ok: true, value: [{ map: "krb" }] });
  });

  test("except a comment for guacamole in the line of a rule: it must stand above the rule", () => {
    expect(faultsOf("local all all peer # guacamole: name=x")).toEqual([
      `1: ${wording("must-be-on-line", "guacamole:")}`,
    ]);
  });
});

describe("refused rules", () => {
  test.each([
    ["host all all 10.0.0.0/8", `1: ${wording("line-ends-before-method")}`],
    ["host all all 10.0.0.0 md5", `1: ${wording("needs-prefix", "10.0.0.0")}`],
    ["host all all 10.0.0.0 255.0.255.0 md5", `1: ${wording("needs-prefix", "10.0.0.0")}`],
    ["host all all 10.0.0.0/33 md5", `1: ${wording("has-prefix", "10.0.0.0/33", "32")}`],
    ["host all all 10.1 md5", `1: ${wording("is-not-address", "10.1")}`],
    ["hsot all all all md5", `1: ${wording("is-not-type-of-connection", "hsot")}`],
    ["\nlocal all all md6", `2: ${wording("is-not-known-authentication-method", "md6")}`],
    ["local all all constructor", `1: ${wording("is-not-known-authentication-method", "constructor")}`],
    ["local all all __proto__", `1: ${wording("is-not-known-authentication-method", "__proto__")}`],
    ["local all all all md5", `1: ${wording("is-not-option-must", "md5")}`],
    ["host @admins all all md5", `1: databases: ${wording("names-another-file", "@admins")}`],
    ["include more.conf", `1: ${wording("names-another-file-which-is-not-replicated", "include")}`],
    ["include_dir conf.d", `1: ${wording("names-another-file-which-is-not-replicated", "include_dir")}`],
    ["host all all all peer", `1: ${wording("peer-works-on-unix-socket")}`],
    ["host all all all cert", `1: ${wording("cert-needs-type-hostssl")}`],
    ["host all all all md5 map=x", `1: ${wording("is-not-option-of-on", "map", "md5", "host")}`],
    ["host all all all ident map=x map=y", `1: ${wording("option-is-given-twice", "map")}`],
    ['host "all all all md5', `1: ${wording("double-quote-is-not-closed")}`],
    ["host all all a,b md5", `1: ${wording("rule-has-one-address")}`],
  ])("%s", (text, message) => {
    expect(faultsOf(text)).toHaveLength(1);
    expect(faultsOf(text)[0]).toStartWith(message);
  });

  test("a character that only looks like a blank is named", () => {
    expect(faultsOf("host all all\u00a010.0.0.0/8 md5")).toEqual([recorded("line-ends-before-method-line")]);
  });

  test("every wrong line is named", () => {
    expect(faultsOf("local all\nlocal all all peer\nfoo").map((each) => each.slice(0, 2))).toEqual([
      "1:",
      "3:",
    ]);
  });
});

const name = fc.oneof(
  fc.constantFrom(
    "all",
    '"all"',
    "app",
    "+ops",
    '"+ops"',
    "/^x_.*$",
    '"a b"',
    '"with ""quotes"""',
    '"#1"',
    "ünïcode",
    '"@file"',
  ),
);
const anyRule: fc.Arbitrary<HbaRule> = fc
  .record({
    name: fc.option(fc.stringMatching(/^[a-z][a-z0-9_.-]{0,10}$/), { nil: undefined }),
    type: fc.constantFrom(...HBA_TYPES),
    databases: fc.uniqueArray(fc.oneof(name, fc.constantFrom("sameuser", "samerole", "replication")), {
      minLength: 1,
      maxLength: 4,
    }),
    users: fc.uniqueArray(name, { minLength: 1, maxLength: 4 }),
    address: fc.oneof(
      fc.constantFrom("all", "samehost", "samenet", "db.example.com", ".example.com"),
      fc.tuple(fc.ipV4(), fc.nat(32)).map(([ip, bits]) => `${ip}/${bits}`),
      fc.tuple(fc.ipV6(), fc.nat(128)).map(([ip, bits]) => `${ip}/${bits}`),
    ),
    method: fc.constantFrom("trust", "reject", "scram-sha-256", "ldap"),
    comment: fc.option(fc.string({ maxLength: 60 }), { nil: undefined }),
    ldapsuffix: fc.string({ maxLength: 20 }),
    roles: fc.option(fc.constantFrom(["primary" as const], ["standby" as const]), { nil: undefined }),
  })
  .map(({ name: called, type, address, method, comment, ldapsuffix, roles, ...rest }) => ({
    ...(called === undefined ? {} : { name: called }),
    ...rest,
    type,
    method,
    ...(type === "local" ? {} : { address }),
    ...(method === "ldap" ? { options: { ldapserver: "x", ldapsuffix } } : {}),
    ...(comment === undefined ? {} : { comment }),
    ...(roles === undefined ? {} : { roles }),
  }));

test("any accepted rules are read as they were written", async () => {
  await fc.assert(
    fc.property(fc.array(anyRule, { maxLength: 6 }), (wished) => {
      const rules = wished.flatMap((rule) => {
        const checked = checkRule(rule);
        return checked.ok ? [checked.value] : [];
      });
      expect(read(renderHbaText(rules))).toEqual([...rules]);
    }),
  );
});

test("a rule that never matches is found exactly if an earlier rule matches all its connections", async () => {
  await fc.assert(
    fc.property(fc.array(anyRule, { maxLength: 12 }), (wished) => {
      const rules = wished.flatMap((rule) => {
        const checked = checkRule(rule);
        return checked.ok ? [checked.value] : [];
      });
      const never = rules.flatMap((rule, index) => {
        const isCovered = [...INTERNAL_RULES, ...rules.slice(0, index)].some((earlier) =>
          covers(earlier, rule),
        );
        return isCovered ? [index + 1] : [];
      });
      const found = lintRules(rules, null).filter(({ code }) => code === "shadowed" || code === "duplicate");
      expect(found.map(({ rule }) => rule)).toEqual(never);
    }),
  );
});

describe("addresses", () => {
  test.each([
    ["::1", "::1/128"],
    ["::", "::/128"],
    ["2001:db8:0:0:1:0:0:1/64", "2001:db8::/64"],
    ["2001:db8::1:0:0:1", "2001:db8::1:0:0:1/128"],
    ["::ffff:10.0.0.1", "::ffff:a00:1/128"],
    ["1:2:3:4:5:6:7:8", "1:2:3:4:5:6:7:8/128"],
    ["10.1.2.3/8", "10.0.0.0/8"],
    ["0.0.0.0/0", "0.0.0.0/0"],
  ])("%s is %s", (text, shown) => {
    const parsed = parseIpNetwork(text);
    expect(parsed.ok && formatIpNetwork(parsed.value)).toBe(shown);
  });

  test.each([
    "1::2::3",
    "1:2:3",
    "10.0.0",
    "010.0.0.1",
    "256.1.1.1",
    "10.0.0.0/08",
    "fe80::1%eth0",
    "1:2:3:4:5:6:7:8:9",
  ])("%s is invalid", (text) => expect(parseIpNetwork(text).ok).toBe(false));

  test("masks with gaps are invalid", () => {
    expect(prefixOfMask("255.255.0.0")?.prefixLength).toBe(16);
    expect(prefixOfMask("255.0.255.0")).toBeNull();
  });
});

describe("the rule that matches a connection", () => {
  const attempt = (changes: Partial<ConnectionAttempt> = {}): ConnectionAttempt => ({
    user: "app",
    database: "sales",
    isReplication: false,
    network: { address: "10.0.0.7", encryption: "none" },
    ...changes,
  });
  const met = (
    text: string,
    changes: Partial<ConnectionAttempt> = {},
    memberOf: readonly string[] | null = null,
    major = 15,
  ) => matchRule(read(text), attempt(changes), { major, memberOf });
  const overSsl = { network: { address: "10.0.0.7", encryption: "ssl" as const } };

  test("is the first that fits; without one the connection is refused", () => {
    expect(met("host all bert all md5\nhost sales app 10.0.0.0/8 md5\nhost all all all trust").index).toBe(1);
    expect(met("host all app 10.1.0.0/16 md5\nhost all all ::/0 md5\nlocal all all md5")).toEqual({
      index: null,
      open: [],
    });
    expect(met("host all all all md5\nlocal all all peer", { network: null }).index).toBe(1);
  });

  test("depends on encryption for some types", () => {
    const text = "hostssl all all all cert\nhostgssenc all all all gss\nhostnossl all all all reject";
    expect(met(text).index).toBe(2);
    expect(met(text, overSsl).index).toBe(0);
    expect(met(text, { network: { address: "10.0.0.7", encryption: "gss" } }).index).toBe(1);
    expect(met("hostnogssenc all all all md5", overSsl).index).toBe(0);
  });

  test("is found for replication by its keyword only, not by a database of that name", () => {
    const text = 'host all all all md5\nhost "replication" all all md5\nhost replication all all md5';
    expect(met(text, { isReplication: true }).index).toBe(2);
    expect(met(text, { database: "replication" }).index).toBe(0);
    expect(met("host replication all all md5", { database: "replication" }).index).toBeNull();
    expect(met('host "replication" all all md5', { database: "replication" }).index).toBe(0);
  });

  test("can use sameuser, samerole and +role", () => {
    expect(met("host sameuser all all md5").index).toBeNull();
    expect(met("host sameuser all all md5", { database: "app" }).index).toBe(0);
    expect(met("host samerole all all md5", {}, ["sales"]).index).toBe(0);
    expect(met("host samerole all all md5", {}, []).index).toBeNull();
    expect(met("host all +ops all md5", {}, ["ops"]).index).toBe(0);
    expect(met("host all +app all md5").index).toBe(0);
    expect(met('host all "+ops" all md5', {}, ["ops"]).index).toBeNull();
  });

  test("depends on facts that only the server knows, which are named", () => {
    expect(met("host all +ops all reject\nhost all all db.example.com md5\nhost all all all md5")).toEqual({
      index: 2,
      open: [
        { index: 0, unknown: wording("whether-is-member-of-role", "app", "ops") },
        { index: 1, unknown: wording("whether-name-belongs", "db.example.com", "10.0.0.7") },
      ],
    });
    expect(met("host other +ops all reject\nhost all all all md5").open).toEqual([]);
  });

  test("can use regular expressions from PostgreSQL 16 on; before that they are names", () => {
    expect(met("host all /^a.p$ all md5", {}, null, 16).index).toBe(0);
    expect(met("host all /^a.p$ all md5", {}, null, 15).index).toBeNull();
    expect(met("host all /(?i)APP all md5", {}, null, 17).open).toHaveLength(1);
    expect(
      matchRule(read("host all /^a all md5"), attempt(), { major: null, memberOf: null }).open,
    ).toHaveLength(1);
  });
});

describe("guacamole's own rules", () => {
  test("are valid, and so are the default ones", () => {
    for (const rule of [...INTERNAL_RULES, ...DEFAULT_RULES])
      expect(checkRule(rule)).toMatchObject({ ok: true });
    expect(lintRules(DEFAULT_RULES, 15)).toEqual([]);
  });

  test("admit no plain text in a new cluster, not even from the server's own host", () => {
    const { hba } = accessInForce({ ...clusterState(), requiresTls: "everywhere" });
    expect(lintRules(hba, 15)).toEqual([]);
    expect(hba.map(({ type, method }) => `${type} ${method}`)).toEqual([
      "local scram-sha-256",
      "host reject",
      "hostssl scram-sha-256",
    ]);
  });

  test("stay as they were in a cluster of 0.8.0, with or without required TLS", () => {
    const first = clusterState();
    expect([accessForMembers(first), accessInForce(first).hba]).toEqual([undefined, DEFAULT_RULES]);
    const { hba } = accessInForce({ ...first, requiresTls: true });
    expect(hba.flatMap((rule) => checkRule(rule).ok)).toEqual([true, true, true, true]);
    expect(lintRules(hba, 15)).toEqual([]);
    const [added] = read("host all all 127.0.0.1/32 trust");
    expect(defaultPosition(hba, added ?? fail())).toBe(2);
    const meets = (address: string, encryption: "none" | "ssl") =>
      matchRule(
        hba,
        { user: "x", database: "x", isReplication: false, network: { address, encryption } },
        { major: 15, memberOf: [] },
      ).index;
    expect([meets("127.0.0.1", "none"), meets("10.0.0.7", "ssl")]).toEqual([3, 2]);
    expect(meets("10.0.0.7", "none")).toBeNull();
  });

  test("let members in by certificate, whatever follows", () => {
    const rules = [
      ...INTERNAL_RULES,
      ...read("host all all all reject\nlocal all all reject\nhost replication all all trust"),
    ];
    const meets = (changes: Partial<ConnectionAttempt>) => {
      const attempt = { user: "x", database: "x", isReplication: false, network: null, ...changes };
      const { index } = matchRule(rules, attempt, { major: 15, memberOf: [] });
      return index === null ? null : rules[index]?.method;
    };
    const network = { address: "10.0.0.1", encryption: "ssl" as const };
    expect(meets({ user: "postgres" })).toBe("peer");
    expect(meets({ user: REPLICATION_ROLE, isReplication: true, network })).toBe("cert");
    expect(meets({ user: REPLICATION_ROLE, database: "postgres", network })).toBe("cert");
    expect(
      meets({ user: REPLICATION_ROLE, isReplication: true, network: { ...network, encryption: "none" } }),
    ).toBe("reject");
    expect(meets({ user: REPLICATION_ROLE, database: "sales", network })).toBe("reject");
    expect(meets({ user: REPLICATION_ROLE, database: "template1", network })).toBe("cert");
    expect(meets({ user: REPLICATION_ROLE, isReplication: true })).toBe("peer");
  });
});

describe("warnings about likely mistakes", () => {
  const codes = (text: string, major: number | null = 15) =>
    lintRules(read(text), major).map(({ rule, code }) => `${rule} ${code}`);

  test.each([
    ["host all all all md5\nhost sales app 10.0.0.0/8 reject", ["2 shadowed"]],
    ["host sales app 10.0.0.0/8 md5\nhost sales app 10.0.0.0/8 reject", ["2 duplicate"]],
    ["host all all 10.0.0.0/8 md5\nhost all all 10.1.0.0/16 reject", ["2 shadowed"]],
    ["host all all 10.1.0.0/16 md5\nhost all all 10.0.0.0/8 reject", []],
    ["host all all all md5\nhost replication all all md5", []],
    ["hostssl all all all md5\nhost all all all md5", []],
    ["host all all all md5\nhostssl all all all md5", ["2 shadowed"]],
    ["host all all 0.0.0.0/0 md5\nhost all all ::1/128 md5", []],
    ["# guacamole: roles=standby\nhost all all all md5\nhost all all all md5", []],
    ["host all all all md5\n# guacamole: roles=standby\nhost all all all md5", ["2 shadowed"]],
    ["# guacamole: members=m1\nhost all all all md5\nhost all all all md5", []],
    ["local all postgres trust", ["1 shadowed"]],
    ["host all all all trust", ["1 trust"]],
    ["host all all all password", ["1 password-in-clear"]],
    ["hostssl all all all password", []],
    ["host all all .example.com md5\nhost all all db.example.com md5", ["2 shadowed"]],
    ["host all /^a all md5", ["1 regular-expression"]],
  ])("%s", (text, expected) => expect(codes(text)).toEqual(expected));

  test("with PostgreSQL 16, regular expressions are read as such", () => {
    expect(codes("host all /^a all md5", 16)).toEqual([]);
  });
});

describe("user name maps", () => {
  test("are read and written", () => {
    const maps = parseIdent(
      '# people\nomicron  bryanh  bryanh\nkrb "/^(.*)@EXAMPLE\\.COM$" \\1\nx "a b" "all"\n',
    );
    if (!maps.ok) throw new Error("they are well formed");
    expect(maps.value).toEqual([
      { map: "omicron", systemUser: "bryanh", databaseUser: "bryanh" },
      { map: "krb", systemUser: "/^(.*)@EXAMPLE\\.COM$", databaseUser: "\\1" },
      { map: "x", systemUser: '"a b"', databaseUser: '"all"' },
    ]);
    expect(parseIdent(maps.value.map(renderIdentLine).join("\n"))).toEqual(maps);
  });

  test("can have names for their entries, in comments", () => {
    const maps = parseIdent("# guacamole: name=staff\n# why\nkrb a b\nkrb c d # guacamole: name=x\n");
    expect(maps).toEqual({
      ok: true,
      value: [
        { name: "staff", map: "krb", systemUser: "a", databaseUser: "b" },
        { map: "krb", systemUser: "c", databaseUser: "d" },
      ],
    });
  });

  test.each([
    "guacamole me postgres",
    '"guacamole_members" me postgres',
    "a b",
    "a b c d",
    "@x b c",
    "a,b c d",
    "# guacamole: name=UPPER\na b c",
    "# guacamole: name=x roles=standby\na b c",
  ])("%s is refused", (text) => expect(parseIdent(text).ok).toBe(false));
});

test("a line contains what PostgreSQL reads, and nothing else", () => {
  const [rule] = read(
    '# c\n# guacamole: roles=primary\nhost a,b c 10.0.0.0/8 ldap ldapserver=x "ldapsuffix=, x"',
  );
  expect(renderRuleLine(rule ?? fail()).split(/\s{2,}/)).toEqual([
    "host",
    "a,b",
    "c",
    "10.0.0.0/8",
    "ldap",
    "ldapserver=x",
    '"ldapsuffix=, x"',
  ]);
});
