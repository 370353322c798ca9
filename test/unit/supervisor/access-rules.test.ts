/** Which `pg_hba.conf` rules a server gets when their test fails. A script stands in for `postgres`. */
import { expect, test } from "bun:test";
import { mkdirSync, mkdtempDisposableSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { chooseRules } from "../../../src/cluster/hba/choose-rules.ts";
import { AccessRules, type AccessRulesOptions } from "../../../src/supervisor/hba/access-rules.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { until } from "../../support/until.ts";

const rulesOf = (revision: number, ...hba: string[]) => ({ revision, hba, identMaps: ["map a b"] });
const OLD = rulesOf(1, "host all old all md5");
const NEW = rulesOf(2, "host all former all reject", "host all ops all pam", "host all all all md5");
const PAM_CLOSED = { ...NEW, hba: NEW.hba.with(1, expect.stringMatching(/^host +all +ops +all +reject$/)) };

/** It exits silently while the file `broken` exists, and rejects the lines that contain the text of `rejects`. */
const POSTGRES = `#!/bin/sh
here=$(dirname "$0")
[ -e "$here/broken" ] && exit 1
for each; do case $each in hba_file=*) hba=\${each#*=};; esac; done
exec >&2
echo 'LOG:  listening on Unix socket'
for line in $(grep -n -f "$here/rejects" "$hba" | cut -d: -f1); do
  echo 'LOG:  invalid authentication method'
  echo "CONTEXT:  line $line of configuration file \\"$hba\\""
done
echo 'LOG:  database system is shut down'
`;

function createHost() {
  const directory = mkdtempDisposableSync(join(tmpdir(), "rules-"));
  const inside = (name: string) => join(directory.path, name);
  const paths = statePaths(inside("data"));
  for (const each of [paths.stateDirectory, inside("data/global")]) mkdirSync(each, { recursive: true });
  const needed = [inside("data/global/pg_control"), inside("data/PG_VERSION"), inside("rejects")];
  for (const file of [...needed, paths.caFile, paths.certificateFile, paths.keyFile]) writeFileSync(file, "");
  writeFileSync(inside("postgres"), POSTGRES, { mode: 0o755 });
  const started: AccessRules[] = [];
  const installed: unknown[] = [];
  return {
    paths,
    installed,
    breakTest: () => writeFileSync(inside("broken"), ""),
    mendTest: () => rmSync(inside("broken")),
    reject: (text: string) => writeFileSync(inside("rejects"), text),
    supervise(version = "18.1") {
      started.at(-1)?.close();
      const rules: AccessRules = new AccessRules({
        paths,
        installation: { version, binDirectory: directory.path },
        superuserSystemUsers: [],
        install: () => installed.push(rules.inForce),
        clock: {
          sleep: (durationMs: number, signal: AbortSignal) => realClock.sleep(durationMs / 100, signal),
        },
        log: { warn() {} },
      } as unknown as AccessRulesOptions);
      started.push(rules);
      return rules;
    },
    [Symbol.dispose]() {
      started.at(-1)?.close();
      directory.remove();
    },
  };
}

const untilChecked = (rules: AccessRules) =>
  until("the rules are checked", async () =>
    rules.status.problem?.includes("not be checked") ? null : true,
  );

test("if the test cannot run, the previous rules stay until a retry succeeds", async () => {
  using host = createHost();
  const rules = host.supervise();
  await rules.applyIfAccepted(OLD);
  host.breakTest();
  await rules.applyIfAccepted(NEW);
  expect(rules.status).toEqual({ revision: 1, askedRevision: 2, problem: expect.any(String) });
  host.mendTest();
  await until("they are installed", async () => host.installed[0] ?? null);
  expect([host.installed, rules.status.problem]).toEqual([[NEW], null]);
});

test("without previous rules the wanted ones are installed, and narrowed if a retry rejects one", async () => {
  using host = createHost();
  const rules = host.supervise();
  await rules.applyIfAccepted(null);
  host.breakTest();
  host.reject(" pam");
  await rules.applyIfAccepted(NEW);
  expect([rules.inForce, rules.status.problem]).toEqual([NEW, expect.stringContaining("unchecked")]);
  host.mendTest();
  await until("they are installed", async () => host.installed[0] ?? null);
  expect([host.installed, rules.status.isPartial]).toEqual([[PAM_CLOSED], true]);
});

test("rejected rules leave the previous ones only while those are valid", async () => {
  using host = createHost();
  host.reject(" pam");
  let rules = host.supervise();
  await rules.applyIfAccepted(OLD);
  await rules.applyIfAccepted(NEW);
  expect([rules.inForce, rules.status.isPartial]).toEqual([OLD, undefined]);
  host.reject(" pam\n old ");
  rules = host.supervise("18.2");
  rules.resume(NEW);
  await rules.recheck();
  expect([rules.inForce, rules.status.isPartial]).toEqual([PAM_CLOSED, true]);
  host.reject("");
  await rules.recheck();
  expect([rules.inForce, rules.status]).toEqual([NEW, { revision: 2, askedRevision: 2, problem: null }]);
});

test("a line that is rejected with every method leaves only the rules before it", async () => {
  using host = createHost();
  host.reject(" ops ");
  const rules = host.supervise();
  await rules.applyIfAccepted(NEW);
  expect([rules.inForce?.hba, rules.status.isPartial]).toEqual([NEW.hba.slice(0, 1), true]);
});

test("accepted rules stay without a problem if a new version cannot test them", async () => {
  using host = createHost();
  await host.supervise().applyIfAccepted(NEW);
  host.breakTest();
  const rules = host.supervise("18.2");
  rules.resume(NEW);
  await rules.recheck();
  expect([rules.inForce, rules.status.problem]).toEqual([NEW, null]);
});

const FALLBACK_OF_0_6 = { version: "18.1", proven: [], inForce: null, askedRevision: 2, problem: "defaults" };

test.each([
  ["missing", null],
  ["damaged", "\0\0"],
  ["on the default rules, as 0.6.0 left it", JSON.stringify(FALLBACK_OF_0_6)],
])("a supervisor whose record is %s starts with the configured rules", async (_title, text) => {
  using host = createHost();
  if (text !== null) writeFileSync(host.paths.accessFile, text);
  const rules = host.supervise();
  rules.resume(NEW);
  expect(rules.inForce).toEqual(NEW);
  await untilChecked(rules);
  expect([rules.inForce, rules.status.problem]).toEqual([NEW, null]);
});

test("a fault that names no rule, as in a user name map, leaves no rule", () => {
  const faults = [{ line: null, message: "invalid regular expression" }];
  expect(chooseRules(NEW, { kind: "bad", version: "18.1", faults }, null, null)).toMatchObject({
    inForce: { hba: [], identMaps: [] },
    isPartial: true,
  });
});
