/**
 * vip-manager and check_patroni of Debian's unstable, which were written for Patroni's REST API. They are unpacked in `.tools`, because Debian 12 has
 * no check_patroni, and its vip-manager reads only etcd and Consul. Tests have no network, so the runner fetches them first.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { fetchDebianPackages } from "../hosts/debian-program.ts";
import { ROOT } from "../source-tree.ts";

/** Below the clone. Only root runs these programs. */
export const NEIGHBOURS_DIRECTORY = ".tools/patroni-neighbours";
const DIRECTORY = join(ROOT, NEIGHBOURS_DIRECTORY);

export const VIP_MANAGER = [join(DIRECTORY, "vip-manager")];
export const CHECK_PATRONI = [join(DIRECTORY, "python3"), join(DIRECTORY, "usr/bin/check_patroni")];

/** Null: they are here. */
export function whyNoNeighbours(): string | null {
  return existsSync(DIRECTORY)
    ? null
    : "there is no vip-manager in .tools: root gets it with the package mmdebstrap";
}

/** Does nothing where it cannot be done. @throws {Error} with what mmdebstrap says. */
export function fetchNeighbours(): void {
  fetchDebianPackages(DIRECTORY, {
    packages: ["vip-manager2", "check-patroni"],
    programs: ["vip-manager", "python3"],
  });
}
