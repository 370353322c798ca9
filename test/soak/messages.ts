/**
 * The messages by which the soak tells outcomes apart. It also runs former releases, whose words stay when this build's are reworded, so each
 * pattern matches both.
 */

import { regex, verbatim, wording, wordingLike } from "../support/wording/wording.ts";

export const SAYS = {
  nothingChanged: anyOf(
    verbatim(/Nothing was changed/),
    wording("another-operation-has-begun-meanwhile"),
    wording("apply-upgrade-nothing-was-changed"),
    wording("passed-checks-for-postgresql-nothing"),
  ),
  upgradeUndone: anyOf(verbatim(/It was undone/), wording("it-was-undone-and")),
  noWayBack: anyOf(verbatim(/No standby is kept/), wording("no-standby-is-kept")),
  pooledTransactionStays: anyOf(
    verbatim(/did not end within \S+ s of the poolers' pause/),
    wording("did-not-end-within"),
  ),
  earlierStepDone: anyOf(
    verbatim(/An earlier step was carried out/),
    wording("earlier-step-was-carried-out"),
  ),
  notLinked: anyOf(verbatim(/has no such link/), wording("has-no-such-link")),
  notStopped: anyOf(verbatim(/No operator stopped/), wording("no-operator-stopped")),
  notPaused: anyOf(verbatim(/not paused/), wording("not-paused")),
  noSuchMember: anyOf(
    verbatim(/No member has this name/),
    wording("no-member-has-this-name"),
    wording("read-snapshot-no-member-has-this-name"),
  ),
  isPrimary: anyOf(verbatim(/→ 3: .*primary/), regex`→ 3: .*${wording("this-member-is-primary")}`),
  noPendingRestart: anyOf(
    verbatim(/[Nn]o restart is pending|[Nn]othing to restart/),
    wording("no-restart-is-pending-nothing"),
  ),
  upgradeFinished: anyOf(
    verbatim(/[Aa]lready|[Nn]o upgrade/),
    wording("no-upgrade"),
    wording("has-this-feature-level-already"),
  ),
  formedAlready: anyOf(
    verbatim(/belongs to a cluster already/),
    wording("belongs-to-cluster-already"),
    wording("this-member-belongs-to-cluster"),
  ),
  hostIsBusy: anyOf(verbatim(/is under way/), wording("is-under-way"), wording("job-kinds-is-under-way")),
  notCheckedYet: anyOf(verbatim(/not checked yet/), wording("not-checked-yet")),
  nothingToRestore: anyOf(
    verbatim(/a tablespace was created|was replaced/),
    wording("tablespace-was-created"),
    wording("history-was-replaced"),
  ),
  keptAsRehearsed: anyOf(
    verbatim(/no newer backup has passed a rehearsal/),
    wording("no-newer-backup-has-passed"),
  ),
  commitsInDoubt: anyOf(
    verbatim(/ [1-9]\d* transactions in doubt/),
    wordingLike("transactions-in-doubt", /[1-9]\d*/),
  ),
} as const;

const RECOVERED = anyOf(verbatim(/(m\d) has recovered/), wordingLike("has-recovered-backup", /(m\d)/));

/** The member on which `restore begin` says that it has recovered a backup. */
export function recoveredMember(told: string): string | undefined {
  const [, inRelease, inThisBuild] = RECOVERED.exec(told) ?? [];
  return inRelease ?? inThisBuild;
}

function anyOf(ofReleases: RegExp, ...ofThisBuild: readonly (string | RegExp)[]): RegExp {
  return ofThisBuild.reduce<RegExp>((others, each) => regex`${others}|${each}`, ofReleases);
}
