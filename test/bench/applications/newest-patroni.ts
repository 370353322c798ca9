/** Patroni and etcd of Debian's unstable, in `.tools`. A benchmark has no network, so `make` runs this file first. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { fetchDebianPackages } from "../../support/hosts/debian-program.ts";
import { ROOT } from "../../support/source-tree.ts";
import { described, type PatroniInstallation } from "../failover/rivals/patroni-installations.ts";
import { output } from "../program.ts";

const DIRECTORY = join(ROOT, ".tools/patroni-unstable");
const PYTHON = join(DIRECTORY, "python3");

/** Null: it is not here. */
export function newestPatroni(): PatroniInstallation | null {
  if (!existsSync(DIRECTORY)) return null;
  return described([PYTHON, join(DIRECTORY, "usr/bin/patroni")], join(DIRECTORY, "etcd"), {});
}

if (import.meta.main) {
  const packages = ["patroni", "python3-etcd", "etcd-server"];
  fetchDebianPackages(DIRECTORY, { packages, programs: ["python3", "etcd"] });
  // This compiles the modules, as an installation would. PostgreSQL's user could not keep the result.
  const modules = "patroni.__main__, patroni.api, patroni.dcs.etcd3, patroni.ha, multiprocessing.spawn";
  if (existsSync(DIRECTORY)) output([PYTHON, "-c", `import ${modules}`]);
}
