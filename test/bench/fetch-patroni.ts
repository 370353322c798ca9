/** Unpacks Patroni and etcd of Debian's unstable into `.tools`. A benchmark has no network, so `make` runs this file first. */
import { existsSync } from "node:fs";
import { fetchDebianPackages } from "../support/hosts/debian-program.ts";
import { UNPACKED, UNPACKED_PYTHON } from "./failover/rivals/patroni-installations.ts";
import { output } from "./program.ts";

const packages = ["patroni", "python3-etcd", "etcd-server"];
fetchDebianPackages(UNPACKED, { packages, programs: ["python3", "etcd"] });
// This compiles the modules, as an installation would. PostgreSQL's user could not keep the result.
const modules = "patroni.__main__, patroni.api, patroni.dcs.etcd3, patroni.ha, multiprocessing.spawn";
if (existsSync(UNPACKED)) output([UNPACKED_PYTHON, "-c", `import ${modules}`]);
