/** Lives with what release 0.9.0 has added to the log, and with each rule that answers otherwise from its level on. */
import type { ChangeOf } from "../../../src/cluster/applied.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { DEFAULT_POOLER } from "../../../src/cluster/pooler/pooler-spec.ts";
import { NO_SITE_DECISIONS } from "../../../src/cluster/site/link.ts";
import { DEFAULT_SPEC, NEW_CLUSTER_CACHE } from "../../../src/cluster/spec/spec.ts";
import {
  appointed,
  epoch,
  FOR_EVER_MS,
  fenced,
  formed,
  generation,
  id,
  joined,
  joinToken,
  Life,
  member,
  position,
  promoted,
} from "../first-release/life.ts";
import { SERVING } from "../operation-steps.ts";
import { FOUND, LINK, WEST } from "./later-lives.ts";
import { declaredAt, specAt } from "./level-7-lives.ts";

export function livesOfLevel11(): Readonly<Record<string, Life>> {
  return {
    "new-defaults": newDefaultsLife(),
    "measured-loss": measuredLossLife(),
    "implied-connect": impliedConnectLife(),
    "revoked-admin": revokedAdminLife(),
    "mirrored-tls": mirroredTlsLife(),
  };
}

const NEW_SPEC = { ...DEFAULT_SPEC, pooler: DEFAULT_POOLER, cache: NEW_CLUSTER_CACHE };
const FORMED_WITH_TLS = { ...(formed(11, NEW_SPEC) as ChangeOf<"form">), requiresTls: "everywhere" } as const;

function newDefaultsLife(): Life {
  return new Life()
    .leader(FORMED_WITH_TLS, ...SERVING.slice(1))
    .ann(specAt(1, { ...NEW_SPEC, replication: { holdCancels: false } }), specAt(2, NEW_SPEC));
}

/** A resume, a fence, an accepted loss and an appointment each record what was known of the old primary. */
function measuredLossLife(): Life {
  const lsn = (value: number) => position(1, value).lsn;
  const at = position(1, 16_384);
  return new Life()
    .leader(...SERVING)
    .leader({
      kind: "allow-resume",
      epoch: epoch(1),
      fromLsn: lsn(8_192),
      endLsn: lsn(8_312),
      bootId: "boot",
    })
    .leader({ kind: "record-resumed", epoch: epoch(1) })
    .leader({ ...(fenced(1) as ChangeOf<"fence">), primaryLsn: lsn(32_768) })
    .ann({
      ...{ kind: "accept-loss", epoch: epoch(1), memberId: id(2) },
      ...{ position: at, expiresAtMs: FOR_EVER_MS, warnedOf: [id(1), id(3)] },
    })
    .leader(appointed(2, 1, [1, 3, 4], { position: at, reason: "loss-accepted", hadCancelHold: true }))
    .leader(promoted(2));
}

function impliedConnectLife(): Life {
  return new Life()
    .leader(...SERVING)
    .ann(declaredAt(1, { roles: { app: { login: true } }, databases: { shop: { impliedConnect: ["app"] } } }))
    .ann(declaredAt(2, { databases: { shop: {} } }));
}

/** Only an admin token takes the unused join tokens and the unused link with it. */
function revokedAdminLife(): Life {
  const token = (scope: "admin" | "operator"): readonly Change[] => [
    { kind: "create-token", tokenId: `t-${scope}`, secretHash: "ab", scope },
    { kind: "revoke-token", tokenId: `t-${scope}` },
  ];
  return new Life()
    .leader(...SERVING)
    .ann(joinToken("j-unused"), { kind: "add-link", linkId: LINK.id, secret: LINK.secret, sharedHash: "0a" })
    .ann(...token("operator"), ...token("admin"));
}

/** A standby cluster that requires TLS everywhere takes rules that are spelled out, and then the older default ones. */
function mirroredTlsLife(): Life {
  const link = { ...LINK, other: WEST, theirs: { ...NO_SITE_DECISIONS, tookAt: 1, servedAt: 1 } };
  const begun = { operationId: "op-follow", headId: id(1), systemIdentifier: "7300000000000000002" };
  const mirrored = (number: number, access: { readonly hba: readonly [] } | null): Change => ({
    ...{ kind: "mirror-site", linkId: LINK.id, generation: generation(number) },
    step: { rules: { access, requiresTls: true, powerfulRoles: null } },
  });
  return new Life()
    .leader(FORMED_WITH_TLS, ...joined(member(2)))
    .ann({ kind: "follow", ...begun, ...FOUND, from: { link } })
    .leader(mirrored(2, { hba: [] }), mirrored(3, null));
}
