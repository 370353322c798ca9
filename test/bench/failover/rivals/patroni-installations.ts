/** Where Patroni and its etcd are. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../support/source-tree.ts";

export interface PatroniInstallation {
  /** Of both programs, for people. */
  readonly version: string;
  readonly major: number;
  readonly patroni: readonly string[];
  readonly etcd: string;
}

/** `fetch-patroni.ts` unpacks the packages of Debian's unstable here. */
export const UNPACKED = join(ROOT, ".tools/patroni-unstable");
export const UNPACKED_PYTHON = join(UNPACKED, "python3");

/** First the one on PATH, then the one in `.tools`; each version once, and none that is too old for this PostgreSQL. */
export function patroniInstallations(postgresVersion: string): readonly PatroniInstallation[] {
  const [patroni, etcd] = [Bun.which("patroni"), Bun.which("etcd")];
  const found = [
    ...(patroni === null || etcd === null ? [] : [described([patroni], etcd)]),
    ...(existsSync(UNPACKED)
      ? [described([UNPACKED_PYTHON, join(UNPACKED, "usr/bin/patroni")], join(UNPACKED, "etcd"))]
      : []),
  ];
  // Debian 12's Patroni 3.0 is older than PostgreSQL 16.
  const fitting = found.filter(({ major }) => major >= 4 || Number.parseInt(postgresVersion, 10) <= 15);
  return [...new Map(fitting.map((each) => [each.version, each])).values()];
}

function described(patroni: readonly string[], etcd: string): PatroniInstallation {
  const said = (command: readonly string[], pattern: RegExp): string => {
    const { stdout, stderr } = Bun.spawnSync([...command, "--version"]);
    const version = pattern.exec(stdout.toString())?.[1];
    if (version === undefined) throw new Error(`${command.join(" ")} tells no version: ${stderr}`);
    return version;
  };
  const own = said(patroni, /patroni (\S+)/);
  const version = `Patroni ${own} with etcd ${said([etcd], /etcd Version: (\S+)/)}`;
  return { version, major: Number.parseInt(own, 10), patroni, etcd };
}
