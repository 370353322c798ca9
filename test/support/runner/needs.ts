/** What the runner must fetch or build before a run, because tests have no network. */

import type { DebianRelease } from "../hosts/debian-base.ts";
import { wantsNewestPostgres } from "../postgres/newest-postgres.ts";
import { readSource } from "../source-tree.ts";
import { filesIn, MANUAL, PACKAGES, POSTGRES, pathsOf, TEST_FILES, type TestRun } from "./runs.ts";

/** Their tests start a real PostgreSQL, as its own system user where root runs them. */
const REAL_FOLDERS: readonly string[] = [POSTGRES, "test/e2e", "test/faults", "test/soak", MANUAL];

/** Whether a run needs Debian hosts. */
export function needsDebian({ path }: TestRun): boolean {
  return path.includes(PACKAGES) || path.includes(MANUAL);
}

/** Whether a run needs the PostgreSQL that is unpacked from Debian. */
export function needsNewestPostgres({ environment = {} }: TestRun): boolean {
  return wantsNewestPostgres(environment);
}

const ON_DEBIAN_13 = pathsOf([
  ...filesIn(MANUAL, "quick-start", "three-hosts", "keepalived", "moves/from-managed"),
  ...filesIn(PACKAGES, "compose", "defaults-by-compose", "release-images"),
]);

/** The release of the hosts of a run that needs Debian hosts. */
export function debianOf({ path }: TestRun): DebianRelease {
  return ON_DEBIAN_13.some((file) => path.endsWith(file)) ? 13 : 12;
}

/** Whether a run may build container images. */
export function needsImages({ path }: TestRun): boolean {
  return path.includes(PACKAGES) && !/rpm-|strict-/.test(path);
}

/** Whether a run makes a release. */
export function needsRelease({ path }: TestRun): boolean {
  return path.includes(`${PACKAGES}/release`);
}

/** Whether a run boots the emulated guest. */
export function needsGuest({ path }: TestRun): boolean {
  return path.includes(`${PACKAGES}/kubelet`) || path.includes(`${PACKAGES}/strict-overcommit`);
}

/** Whether a run includes the test that starts Patroni on this machine. */
export function needsPatroni({ path }: TestRun): boolean {
  return "test/e2e/site/follow-patroni.test.ts".startsWith(path.replace(/^\.\//, ""));
}

/** Whether a run includes a test that starts the applications of `test/support/applications`. */
export function needsApplications({ path, without = [] }: TestRun): boolean {
  const own = path.replace(/^\.\//, "");
  return TEST_FILES.filter((file) => file.path.startsWith(own) && !without.includes(file.path)).some((file) =>
    readSource(file).text.includes("/applications/install.ts"),
  );
}

/** Whether a run includes the test that uses vip-manager and check_patroni. */
export function needsNeighbours({ path }: TestRun): boolean {
  return "test/e2e/status/patroni-neighbours.test.ts".startsWith(path.replace(/^\.\//, ""));
}

/** Whether a run includes the test that generates clients for other languages. */
export function needsClientGenerators({ path }: TestRun): boolean {
  return "test/e2e/server/other-languages.test.ts".startsWith(path.replace(/^\.\//, ""));
}

/** Whether a run includes the test that uses pgvector. */
export function needsPgvector({ path }: TestRun): boolean {
  return "test/e2e/parameters/extensions.test.ts".startsWith(path.replace(/^\.\//, ""));
}

/** Whether a run includes the test that updates PostgreSQL's minor version. */
export function needsOlderMinor({ path }: TestRun): boolean {
  return "test/e2e/members/updated-package.test.ts".startsWith(path.replace(/^\.\//, ""));
}

/** Whether a run includes a test that starts SeaweedFS. */
export function needsSeaweedFs({ path }: TestRun): boolean {
  const own = path.replace(/^\.\//, "");
  const tests = ["test/e2e/backup/s3.test.ts", `${MANUAL}/production.test.ts`, `${PACKAGES}/image.test.ts`];
  return tests.some((each) => each.startsWith(own));
}

/** Whether a run includes the tests of the Helm chart. */
export function needsKubernetes({ path }: TestRun): boolean {
  const own = path.replace(/^\.\//, "");
  const tests = [
    ...filesIn(PACKAGES, "kubernetes", "kubernetes-checks", "kubelet", "kubelet-cluster", "release-images"),
    ...filesIn(PACKAGES, "defaults-by-chart"),
    ...filesIn("test/unit", "packaging/chart"),
  ];
  return pathsOf(tests).some((each) => each.startsWith(own));
}

export function startsServers({ path }: TestRun): boolean {
  return REAL_FOLDERS.some((real) => path.includes(real));
}
