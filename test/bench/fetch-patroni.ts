/** Unpacks Patroni and etcd of Debian's unstable into `.tools`. A benchmark has no network, so `make` runs this file first. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { fetchDebianPackages } from "../support/hosts/debian-program.ts";
import { UNPACKED, UNPACKED_PYTHON } from "./failover/rivals/patroni-installations.ts";
import { output } from "./program.ts";

const packages = ["patroni", "python3-etcd", "etcd-server"];
fetchDebianPackages(UNPACKED, { packages, programs: ["python3", "etcd"] });
// An installation compiles the modules too. PostgreSQL's user cannot keep the result, so each start of a server would cost Patroni seconds more.
if (existsSync(UNPACKED)) output([UNPACKED_PYTHON, "-m", "compileall", "-q", join(UNPACKED, "usr/lib")]);
