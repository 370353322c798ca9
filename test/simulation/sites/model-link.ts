/** What passes between two sites: looks at the other's servers, and reports, which come late, twice, out of order or never. */
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import { withReport } from "../../../src/cluster/site/link.ts";
import { siteReportOf } from "../../../src/cluster/site/source-epoch.ts";
import type { SourceProbeResult } from "../../../src/cluster/site/source-facts.ts";
import {
  FINGERPRINTS_MAX,
  type SourceHost,
  type SourcePrimary,
} from "../../../src/cluster/site/standby-cluster.ts";
import { addressesOf, type Host, isAlive } from "../control-plane/host.ts";
import type { Site } from "./site.ts";

const LOOK_MS_MAX = 40;
const LATE_LOOK_MS_MAX = 1_500;
const REPORT_MS_MAX = 30;
const LATE_REPORT_MS_MAX = 12_000;

/** What a look finds on a server that accepts writes. */
export function asSource(host: Host): SourcePrimary {
  const { postgres } = host;
  const { ancestors } = postgres;
  const earlierMarks = ancestors.flatMap(({ timeline }, at) => {
    const mark = postgres.markAt(ancestors[at - 1]?.endLsn ?? 0);
    return at === 0 || mark === null ? [] : [{ timeline, mark }];
  });
  return {
    address: addressesOf(host).postgresAddress,
    systemIdentifier: postgres.system,
    timeline: postgres.timeline as TimelineId,
    ancestors,
    mark: postgres.timelineMark,
    earlierMarks: earlierMarks.slice(-FINGERPRINTS_MAX),
    lsn: postgres.wal.length as Lsn,
    walFromLsn: postgres.walFrom as Lsn,
    hasCheckpointed: postgres.checkpointTimeline === postgres.timeline,
  };
}

/** The ways from one site to the other. */
export class ModelLink {
  readonly #own: Site;
  readonly #other: Site;
  /** Reports of this site are lost. */
  isApiCut = false;
  /** Some reports and looks take seconds. */
  isSlow = false;

  constructor(own: Site, other: Site) {
    this.#own = own;
    this.#other = other;
  }

  /** Any member tells what it knows to be committed, however far it lags. */
  report(): void {
    const { world } = this.#own;
    const host = world.chance.pick(world.hosts);
    const known = world.knownTo(host);
    const report = siteReportOf(known);
    if (!isAlive(host) || report === null || known.link == null || this.isApiCut) return;
    const linkId = known.link.id;
    const isLate = this.isSlow && world.chance.is(0.3);
    world.later(host, world.chance.share() * (isLate ? LATE_REPORT_MS_MAX : REPORT_MS_MAX), () => {
      const theirs = this.#other.state.link?.theirs;
      const isNews = theirs !== undefined && !Bun.deepEquals(withReport(theirs, report), theirs);
      if (isNews || (isLate && world.chance.is(0.1)))
        this.#other.agree({ kind: "hear-site", linkId, report }, `from ${host.name}`);
    });
  }

  /** What is found may be out of date when the member hears of it. */
  look(from: Host, found: (look: SourceProbeResult) => void): void {
    const { world } = this.#own;
    const look = this.#survey(from);
    const isLate = this.isSlow && world.chance.is(0.1);
    world.later(from, world.chance.share() * (isLate ? LATE_LOOK_MS_MAX : LOOK_MS_MAX), () => found(look));
  }

  #survey({ name }: Host): SourceProbeResult {
    const stateOf = ({ isUp, postgres }: Host): SourceHost["state"] => {
      if (!isUp || postgres.isFrozen || !this.#own.world.network.connects(name, postgres.name))
        return "silent";
      if (!postgres.isOpen) return "refused";
      return postgres.kind === "primary" ? "primary" : "standby";
    };
    const { hosts } = this.#other;
    const [primary = null] = hosts
      .filter((host) => stateOf(host) === "primary")
      .map(asSource)
      .toSorted((one, other) => other.timeline - one.timeline);
    return {
      primary,
      hosts: hosts.map((host) => ({
        address: addressesOf(host).postgresAddress,
        state: stateOf(host),
        problem: null,
      })),
    };
  }

  /** No server of this site reaches one of the other, or all do again. */
  cutPostgres(isCut: boolean): void {
    const { network } = this.#own.world;
    for (const own of this.#own.hosts) {
      for (const other of this.#other.hosts) network.refuse(own.name, other.name, isCut);
    }
  }
}
