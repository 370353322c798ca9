/**
 * When a user's last session ends, systemd's logind removes that user's shared memory (`RemoveIPC` in `logind.conf(5)`). PostgreSQL runs
 * on, and refuses every new session.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../base/message-of.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import type { PostgresConfig } from "../config/config.ts";
import { statePaths } from "../supervisor/state-directory.ts";
import { findUser } from "../system/system-user.ts";

/** The first that has a file of some name hides the others'. */
const DIRECTORIES = ["etc", "run", "usr/local/lib", "usr/lib", "lib"].map((each) => join(each, "systemd"));
/** Some builds of systemd have this limit of system users built in, others read it from `login.defs`. */
const SYSTEM_UID_MAX = 999;

interface PostgresUser {
  readonly username: string;
  readonly uid: number;
}

/** Nothing where there is no logind, or no such user: that is said of the data. */
export function examineRemoveIpc({ user, dataDir }: PostgresConfig): readonly HostFinding[] {
  try {
    const runsAs = findUser(process.getuid?.() === 0 ? user : undefined);
    return runsAs === null ? [] : judgeRemoveIpc("/", { username: runsAs.name, uid: runsAs.uid }, dataDir);
  } catch (error) {
    const detail = `it is not known whether logind removes it (RemoveIPC): ${messageOf(error)}`;
    return [{ subject: "shared memory", state: "doubtful", detail, hint: null }];
  }
}

/** @param root of the host's files. @throws {Error} if one of them cannot be read. */
export function judgeRemoveIpc(root: string, user: PostgresUser, dataDir: string): readonly HostFinding[] {
  if (!existsSync(join(root, "run/systemd/sessions"))) return [];
  const subject = "shared memory";
  const { username, uid } = user;
  const good = (why: string): HostFinding[] => [
    { subject, state: "good", detail: `logind leaves it alone: ${why}`, hint: null },
  ];
  if (uid <= systemUidMax(root)) return good(`${username} is a system user`);
  const { isOn, source } = removeIpcIn(root);
  if (!isOn) return good(`RemoveIPC is off (${source})`);
  if (existsSync(join(root, "var/lib/systemd/linger", username))) return good(`linger is on for ${username}`);
  if (sharedMemoryTypeOf(dataDir) === "mmap") return good("dynamic_shared_memory_type is mmap");
  return [
    {
      subject,
      state: "doubtful",
      detail: `RemoveIPC is on (${source}), and ${username} (uid ${uid}) is not a system user: when a login or cron job of that user ends, logind removes PostgreSQL's shared memory, and PostgreSQL refuses new sessions`,
      hint: `Set RemoveIPC=no in /etc/systemd/logind.conf and restart systemd-logind, or run 'loginctl enable-linger ${username}'.`,
    },
  ];
}

function removeIpcIn(root: string): { readonly isOn: boolean; readonly source: string } {
  const directories = DIRECTORIES.map((each) => join(root, each));
  const first = (name: string) => directories.map((each) => join(each, name)).find(existsSync) ?? [];
  const dropIns = directories
    .map((each) => join(each, "logind.conf.d"))
    .flatMap((each) => (existsSync(each) ? readdirSync(each) : []))
    .filter((name) => name.endsWith(".conf") && !name.startsWith("."))
    .map((name) => join("logind.conf.d", name));
  const [main] = ["logind.conf"].flatMap(first);
  // The comments of the main file show the defaults of this build: Red Hat's is no.
  let found = { isOn: !/^#RemoveIPC=no\s*$/m.test(textOf(main)), source: "the default" };
  for (const file of ["logind.conf", ...new Set(dropIns.sort())].flatMap(first)) {
    let section = "";
    for (const line of textOf(file).split("\n")) {
      section = /^\s*\[(.*)\]\s*$/.exec(line)?.[1] ?? section;
      const value = section === "Login" ? (/^\s*RemoveIPC\s*=\s*(.*?)\s*$/.exec(line)?.[1] ?? "") : "";
      // logind passes over any other value.
      if (/^(?:1|y|yes|t|true|on)$/i.test(value)) found = { isOn: true, source: file };
      if (/^(?:0|n|no|f|false|off)$/i.test(value)) found = { isOn: false, source: file };
    }
  }
  return found;
}

function systemUidMax(root: string): number {
  const said = /^\s*SYS_UID_MAX\s+(\d+)/m.exec(textOf(join(root, "etc/login.defs")))?.[1];
  return Math.min(SYSTEM_UID_MAX, Number(said ?? SYSTEM_UID_MAX));
}

/** By the files in the order in which PostgreSQL reads them. */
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
