/** Where Patroni and its etcd are. */
import { join } from "node:path";
import { PATRONI_DIRECTORY, PYTHON, whyNoPatroni } from "../../../support/site/patroni-programs.ts";

export interface PatroniInstallation {
  /** Of both programs, for people. */
  readonly version: string;
  readonly major: number;
  readonly patroni: readonly string[];
  readonly etcd: string;
  readonly environment: Readonly<Record<string, string>>;
}

/** First the one on PATH, then the distribution's in `.tools`; each version once, and none that is too old for this PostgreSQL. */
export function patroniInstallations(postgresVersion: string): readonly PatroniInstallation[] {
  const [patroni, etcd] = [Bun.which("patroni"), Bun.which("etcd")];
  const unpacked = (path: string): string => join(PATRONI_DIRECTORY, "usr", path);
  const found = [
    ...(patroni === null || etcd === null ? [] : [described([patroni], etcd, {})]),
    ...(whyNoPatroni() === null
      ? [
          described([PYTHON, unpacked("bin/patroni")], unpacked("bin/etcd"), {
            PYTHONPATH: unpacked("lib/python3/dist-packages"),
          }),
        ]
      : []),
  ];
  // Debian 12's Patroni 3.0 is older than PostgreSQL 16.
  const fitting = found.filter(({ major }) => major >= 4 || Number.parseInt(postgresVersion, 10) <= 15);
  return [...new Map(fitting.map((each) => [each.version, each])).values()];
}

export function described(
  patroni: readonly string[],
  etcd: string,
  environment: PatroniInstallation["environment"],
): PatroniInstallation {
  const said = (command: readonly string[], pattern: RegExp): string => {
    const { stdout, stderr } = Bun.spawnSync([...command, "--version"], {
      env: { ...process.env, ...environment },
    });
    const version = pattern.exec(stdout.toString())?.[1];
    if (version === undefined) throw new Error(`${command.join(" ")} tells no version: ${stderr}`);
    return version;
  };
  const own = said(patroni, /patroni (\S+)/);
  const version = `Patroni ${own} with etcd ${said([etcd], /etcd Version: (\S+)/)}`;
  return { version, major: Number.parseInt(own, 10), patroni, etcd, environment };
}
