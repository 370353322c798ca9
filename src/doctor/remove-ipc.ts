/**
 * Checks whether systemd's logind would remove PostgreSQL's shared memory. With `RemoveIPC`
 * (`logind.conf(5)`), logind removes a user's shared memory when that user's last session ends. PostgreSQL
 * then keeps running, but refuses every new session.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../base/message-of.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import type { PostgresConfig } from "../config/config.ts";
import { statePaths } from "../supervisor/state-directory.ts";
import { findUser } from "../system/system-user.ts";

/**
 * systemd's configuration directories, in order of precedence. A file in an earlier directory hides the files
 * of the same name in later ones.
 */
const SYSTEMD_DIRECTORIES = ["etc", "run", "usr/local/lib", "usr/lib", "lib"].map((each) =>
  join(each, "systemd"),
);
/**
 * The highest uid of a system user, whom logind exempts. Some builds of systemd have this limit compiled in,
 * and others read it from `login.defs`.
 */
const SYSTEM_UID_MAX = 999;

interface PostgresUser {
  readonly username: string;
  readonly uid: number;
}

/**
 * Returns no finding if the host has no logind, or if the user does not exist. The check of the data
 * directory reports a missing user.
 */
export function examineRemoveIpc({ user, dataDir }: PostgresConfig): readonly HostFinding[] {
  try {
    const runsAs = findUser(process.getuid?.() === 0 ? user : undefined);
    return runsAs === null ? [] : judgeRemoveIpc("/", { username: runsAs.name, uid: runsAs.uid }, dataDir);
  } catch (error) {
    const detail = `it is not known whether logind removes it (RemoveIPC): ${messageOf(error)}`;
    return [{ subject: "shared memory", state: "doubtful", detail, hint: null }];
  }
}

/**
 * Decides from the host's files whether logind would remove the user's shared memory.
 * @param root the root directory of the host's files.
 * @throws {Error} if a file cannot be read.
 */
export function judgeRemoveIpc(root: string, user: PostgresUser, dataDir: string): readonly HostFinding[] {
  if (!existsSync(join(root, "run/systemd/sessions"))) return [];
  const subject = "shared memory";
  const { username, uid } = user;
  const goodFinding = (why: string): HostFinding[] => [
    { subject, state: "good", detail: `logind leaves it alone: ${why}`, hint: null },
  ];
  if (uid <= systemUidMax(root)) return goodFinding(`${username} is a system user`);
  const { isOn, source } = readRemoveIpcSetting(root);
  if (!isOn) return goodFinding(`RemoveIPC is off (${source})`);
  if (existsSync(join(root, "var/lib/systemd/linger", username)))
    return goodFinding(`linger is on for ${username}`);
  if (sharedMemoryTypeOf(dataDir) === "mmap") return goodFinding("dynamic_shared_memory_type is mmap");
  return [
    {
      subject,
      state: "doubtful",
      detail: `RemoveIPC is on (${source}), and ${username} (uid ${uid}) is not a system user: when a login or cron job of that user ends, logind removes PostgreSQL's shared memory, and PostgreSQL refuses new sessions`,
      hint: `Set RemoveIPC=no in /etc/systemd/logind.conf and restart systemd-logind, or run 'loginctl enable-linger ${username}'.`,
    },
  ];
}

function readRemoveIpcSetting(root: string): { readonly isOn: boolean; readonly source: string } {
  const directories = SYSTEMD_DIRECTORIES.map((each) => join(root, each));
  const firstExisting = (name: string) => directories.map((each) => join(each, name)).find(existsSync) ?? [];
  const dropIns = directories
    .map((each) => join(each, "logind.conf.d"))
    .flatMap((each) => (existsSync(each) ? readdirSync(each) : []))
    .filter((name) => name.endsWith(".conf") && !name.startsWith("."))
    .map((name) => join("logind.conf.d", name));
  const [mainFile] = ["logind.conf"].flatMap(firstExisting);
  // The comments in the main file show the defaults of this build of systemd. Red Hat's default is `no`.
  let setting = { isOn: !/^#RemoveIPC=no\s*$/m.test(textOf(mainFile)), source: "the default" };
  for (const file of ["logind.conf", ...new Set(dropIns.sort())].flatMap(firstExisting)) {
    let section = "";
    for (const line of textOf(file).split("\n")) {
      section = /^\s*\[(.*)\]\s*$/.exec(line)?.[1] ?? section;
      const value = section === "Login" ? (/^\s*RemoveIPC\s*=\s*(.*?)\s*$/.exec(line)?.[1] ?? "") : "";
      // logind ignores any other value.
      if (/^(?:1|y|yes|t|true|on)$/i.test(value)) setting = { isOn: true, source: file };
      if (/^(?:0|n|no|f|false|off)$/i.test(value)) setting = { isOn: false, source: file };
    }
  }
  return setting;
}

function systemUidMax(root: string): number {
  const configuredMax = /^\s*SYS_UID_MAX\s+(\d+)/m.exec(textOf(join(root, "etc/login.defs")))?.[1];
  return Math.min(SYSTEM_UID_MAX, Number(configuredMax ?? SYSTEM_UID_MAX));
}

/**
 * Returns the last value of `dynamic_shared_memory_type` in the configuration files, in the order in which
 * PostgreSQL reads them.
 */
function sharedMemoryTypeOf(dataDir: string): string | undefined {
  const files = [
    join(dataDir, "postgresql.conf"),
    statePaths(dataDir).configFile,
    join(dataDir, "postgresql.auto.conf"),
  ];
  const text = files.map(textOf).join("\n");
  return [...text.matchAll(/^[ \t]*dynamic_shared_memory_type[ \t=]+'?(\w+)/gim)].at(-1)?.[1]?.toLowerCase();
}

function textOf(file: string | undefined): string {
  return file !== undefined && existsSync(file) ? readFileSync(file, "utf8") : "";
}
