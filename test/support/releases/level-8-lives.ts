/** Lives with what release 0.6.0 has added to the log, and with each sentence that its rules write into the cluster state. */
import type { ChangeOf } from "../../../src/cluster/applied.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { NO_SITE_DECISIONS } from "../../../src/cluster/site/link.ts";
import { type ClusterSpec, DEFAULT_SPEC } from "../../../src/cluster/spec/spec.ts";
import {
  appointed,
  epoch,
  FOR_EVER_MS,
  fenced,
  formed,
  generation,
  id,
  joined,
  Life,
  member,
  position,
  START_MS,
  timeline,
} from "../first-release/life.ts";
import { SERVING } from "../operation-steps.ts";
import { FOUND, LINK, WEST } from "./later-lives.ts";
import { declaredAt, ended, recovered, specAt } from "./level-7-lives.ts";

export function livesOfLevel8(): Readonly<Record<string, Life>> {
  return {
    "doubted-wal": doubtedWalLife(),
    "short-promotions": shortPromotionsLife(),
    damage: damageLife(),
    tuned: tunedLife(),
    "role-drops": roleDropsLife(),
    secrets: secretsLife(),
    "mirrored-secrets": mirroredSecretsLife(),
    "temporary-copy": temporaryCopyLife(),
  };
}

const RAISE: Change = { kind: "raise-feature-level", level: 8 };
const SEGMENT_BYTES = 16_777_216;

/** m1 is the primary of four members. */
function serving(): Life {
  return new Life().leader(...SERVING, RAISE);
}

/** The epoch `previous` ends. Its successor is appointed with WAL up to `receivedLsn`, and begins its timeline at `endLsn`. */
function failedOver(previous: number, receivedLsn: number, endLsn: number): readonly Change[] {
  const [successor, former] = previous % 2 === 1 ? [2, 1] : [1, 2];
  return [
    fenced(previous),
    appointed(successor, previous, [former, 3, 4], { position: position(previous, receivedLsn) }),
    {
      kind: "record-lineage",
      epoch: epoch(previous + 1),
      timeline: timeline(previous + 1),
      ancestors: [{ timeline: timeline(previous), endLsn: position(previous, endLsn).lsn }],
    },
  ];
}

/** A doubt outlasts one failover, ends with a timeline that begins before it, and ends with a recovery. */
function doubtedWalLife(): Life {
  const doubted = (number: number, segments: number): Change => ({
    kind: "doubt-wal",
    epoch: epoch(number),
    lsn: position(number, segments * SEGMENT_BYTES).lsn,
  });
  return serving()
    .leader(doubted(9, 1), doubted(1, 2), doubted(1, 1), fenced(1), doubted(1, 3))
    .leader(...failedOver(1, 4 * SEGMENT_BYTES, 4 * SEGMENT_BYTES), doubted(2, 6))
    .leader(...failedOver(2, 6 * SEGMENT_BYTES, 5 * SEGMENT_BYTES), doubted(3, 7), recovered(1, {}));
}

/** Timelines begin before their appointments: before the level is raised, at a torn record, and at a damaged one. The last one is whole. */
function shortPromotionsLife(): Life {
  return new Life()
    .leader(...SERVING, ...failedOver(1, 20_000, 10_000), RAISE)
    .leader(...failedOver(2, 32_768, 30_000), ...failedOver(3, 50_000, 40_000))
    .leader(...failedOver(4, 60_000, 60_000));
}

/** The clock of m3's host is ahead of the one that times the confirmation. */
function damageLife(): Life {
  const noted = (number: number, damage: ChangeOf<"note-damage">["damage"]): Change => ({
    kind: "note-damage",
    memberId: id(number),
    damage,
  });
  const damage = { database: "shop", atMs: START_MS, dataId: "data" };
  const confirmed: Change = { kind: "confirm", subjects: ["damaged-pages"] };
  return serving()
    .leader(noted(9, damage), noted(2, damage), noted(3, { ...damage, database: null, atMs: FOR_EVER_MS }))
    .ann(confirmed, confirmed)
    .leader(noted(2, { ...damage, atMs: FOR_EVER_MS }), noted(3, null));
}

function tunedLife(): Life {
  const parameters = { shared_buffers: "4GB" };
  const options = { encoding: "UTF8", locale: "C", tune: "oltp", parameters } as const;
  return new Life()
    .leader(formed(7), RAISE)
    .ann({ kind: "initialize", memberId: id(1), operationId: "op-init", options })
    .ann(specAt(1, { ...DEFAULT_SPEC, cache: { warmStandbys: true } }), specAt(2, DEFAULT_SPEC));
}

/** One role is dropped once, and then created again. Another is dropped whenever it appears. */
function roleDropsLife(): Life {
  const roles = { app: { isAbsent: true, isOnce: true }, etl: { isAbsent: true } } as const;
  return serving()
    .ann(declaredAt(1, { roles, isOrder: true }))
    .leader({ kind: "note-drops", targets: { '["role","app",2]': 16_384 } })
    .leader({ kind: "note-drops", targets: {}, dropped: { names: "etl", unnamed: 0 } })
    .ann(declaredAt(2, { roles: { app: {} } }));
}

/** The audit trail masks the password of a URL without a user, and a setting from a file, only once the level is raised. */
function secretsLife(): Life {
  const specWith = (secret: string): ClusterSpec => ({
    ...DEFAULT_SPEC,
    postgres: { parameters: { cluster: { "app.cache": `redis://:${secret}@cache`, "app.licence": secret } } },
  });
  return new Life()
    .leader(...SERVING)
    .ann(specAt(1, specWith("first")), RAISE)
    .ann({ ...specAt(2, specWith("second")), fromFiles: ["app.licence"] })
    .ann({ ...specAt(3, specWith("third")), fromFiles: ["app.licence", "app.greeting"] });
}

function mirroredSecretsLife(): Life {
  const link = { ...LINK, other: WEST, theirs: { ...NO_SITE_DECISIONS, tookAt: 1, servedAt: 1 } };
  const begun = { operationId: "op-follow", headId: id(1), systemIdentifier: "7300000000000000002" };
  return new Life()
    .leader(formed(7), ...joined(member(2)), RAISE)
    .ann({ kind: "follow", ...begun, ...FOUND, from: { link } })
    .leader({
      kind: "mirror-site",
      linkId: LINK.id,
      generation: generation(2),
      step: { declares: { roles: { shop: { settings: { "app.licence": "first" } } } } },
      fromFiles: ["app.licence"],
    });
}

/** A search ends, and the copy that follows it is cancelled. */
function temporaryCopyLife(): Life {
  const begun = (operationKind: "restore-find" | "restore-open", operationId: string): Change => ({
    ...{ kind: "begin-host-operation", operationId, operationKind },
    ...{ memberId: id(3), detail: "by hand", attempt: operationId },
  });
  return serving()
    .ann(begun("restore-find", "op-find"))
    .leader(ended("op-find", "succeeded"))
    .ann(begun("restore-open", "op-open"), { kind: "cancel-host-operation", operationId: "op-open" })
    .leader(ended("op-open", "failed"));
}
