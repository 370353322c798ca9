/** Lives with what release 0.8.0 has added to the log, and with each rule that answers otherwise from its level on. */
import type { ChangeOf } from "../../../src/cluster/applied.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { RETURNED_ACCESS_MAX, type ReturnedAccess } from "../../../src/cluster/roles/corrections.ts";
import { type ClusterSpec, DEFAULT_SPEC } from "../../../src/cluster/spec/spec.ts";
import {
  appointed,
  epoch,
  FOR_EVER_MS,
  fenced,
  id,
  Life,
  position,
  promoted,
} from "../first-release/life.ts";
import { SERVING } from "../operation-steps.ts";
import { declaredAt, specAt } from "./level-7-lives.ts";

export function livesOfLevel10(): Readonly<Record<string, Life>> {
  return {
    corrections: correctionsLife(),
    "unopened-roles": unopenedRolesLife(),
    "restored-roles": restoredRolesLife(),
    "covered-logins": coveredLoginsLife(),
    "fenced-primary": fencedPrimaryLife(),
    "named-requester": namedRequesterLife(),
    "large-audit": largeAuditLife(),
  };
}

const RAISE: Change = { kind: "raise-feature-level", level: 10 };

/** m1 is the primary of four members. */
function serving(): Life {
  return new Life().leader(...SERVING, RAISE);
}

function lossAccepted(number: number, ofEpoch: number): ChangeOf<"accept-loss"> {
  return {
    ...{ kind: "accept-loss", epoch: epoch(ofEpoch), memberId: id(number) },
    ...{ position: position(ofEpoch, 4_096), expiresAtMs: FOR_EVER_MS },
  };
}

/** Each kind of returned access is a warning until a command takes it away. More than fit are then confirmed. */
function correctionsLife(): Life {
  const parts = ["password", "login", "validUntil", "connectionLimit", "existence"] as const;
  const returned = parts.map((part): ReturnedAccess => ({ role: "app", part }));
  const many = Array.from(
    { length: RETURNED_ACCESS_MAX + 1 },
    (_, at): ReturnedAccess => ({ role: `r${at}`, part: "login" }),
  );
  const corrected = { names: "role app (password)", unnamed: 2 };
  const confirmed: Change = { kind: "confirm", subjects: ["returned-access"] };
  const app = { login: true, password: "SCRAM-SHA-256$first" };
  const renewed = { ...app, password: "SCRAM-SHA-256$second" };
  return serving()
    .ann(declaredAt(1, { roles: { app, etl: { login: true } } }))
    .leader({ kind: "note-corrections", corrected, returned })
    .leader({ kind: "note-corrections", returned: [...returned, { role: "etl", part: "password" }] })
    .ann(declaredAt(2, { roles: { app: { ...app, login: false } } }))
    .ann(declaredAt(3, { roles: { app: renewed } }))
    .ann(declaredAt(4, { roles: { app: { ...renewed, validUntil: "2030-01-31T02:00:00.000Z" } } }))
    .ann(declaredAt(5, { roles: { etl: { isAbsent: true } } }))
    .leader({ kind: "note-corrections", returned: many })
    .ann(confirmed, confirmed)
    .leader({ kind: "note-corrections", returned });
}

function unopenedRolesLife(): Life {
  const noted = (...names: readonly string[]): Change => ({ kind: "note-unopened-roles", names });
  return serving()
    .ann(declaredAt(1, { roles: { app: {}, readers: {} } }))
    .leader(noted("app", "readers"), noted(), noted("readers"));
}

/** A restore brings a dropped role back, and no declaration counts as applied to the restored data. */
function restoredRolesLife(): Life {
  const roles = { app: { isAbsent: true, isOnce: true }, etl: { isAbsent: true } } as const;
  return serving()
    .ann(declaredAt(1, { roles, databases: { shop: { isAbsent: true } }, isOrder: true }))
    .leader({ kind: "note-drops", targets: { '["role","app",2]': 16_384, '["database","shop",2]': 16_385 } })
    .leader({ kind: "note-declared", revision: 2 })
    .leader({ ...lossAccepted(2, 1), isRestored: true })
    .leader(
      appointed(2, 1, [1, 3, 4], { position: position(1, 4_096), reason: "loss-accepted" }),
      promoted(2),
    );
}

/** A revocation and a drop reach the certificates of a rotated role's logins only once the level is raised. */
function coveredLoginsLife(): Life {
  const logins = {
    newest: "a",
    selfVerifier: null,
    aVerifier: "SCRAM-SHA-256$first",
    previous: { login: "self", until: "2030-01-31T02:00:00.000Z" },
  } as const;
  const issued = (serial: string): Change => ({
    ...{ kind: "note-role-certificate", role: "app_a", serial },
    ...{ authority: "f1", expiresAtMs: FOR_EVER_MS },
  });
  const revoked: Change = { kind: "revoke-role-certificates", role: "app", serial: null };
  return new Life()
    .leader(...SERVING)
    .ann(declaredAt(1, { roles: { app: { logins } } }), issued("0a"), revoked, RAISE, revoked)
    .ann(issued("0b"), declaredAt(2, { roles: { app: { isAbsent: true, logins } } }));
}

/** A loss can be accepted for the primary itself only when it is fenced, and once the level is raised. */
function fencedPrimaryLife(): Life {
  return new Life()
    .leader(...SERVING)
    .ann(lossAccepted(1, 1))
    .leader(fenced(1))
    .ann(lossAccepted(1, 1), RAISE, lossAccepted(1, 1))
    .leader(appointed(1, 1, [2, 3, 4], { position: position(1, 4_096), reason: "loss-accepted" }));
}

/** A grant keeps the name of its requester's token only once the level is raised. */
function namedRequesterLife(): Life {
  const requested = (grantId: string): Change => ({
    ...{ kind: "request-break-glass", grantId, role: `guacamole_bg_${grantId}` },
    ...{
      verifier: "SCRAM-SHA-256$never shown",
      reason: "INC-4711",
      address: "10.0.0.7/32",
      durationMs: 60_000,
    },
  });
  return new Life()
    .leader(...SERVING, {
      kind: "create-token",
      tokenId: "t-ann",
      secretHash: "ab",
      scope: "admin",
      name: "ann",
    })
    .ann(requested("early"), RAISE, requested("late"));
}

/** The audit trail cuts a change of many long values, and spreads it over several entries once the level is raised. */
function largeAuditLife(): Life {
  const specWith = (letter: string): ClusterSpec => {
    const settings = Array.from({ length: 30 }, (_, at) => [`app.text${at}`, letter.repeat(400)]);
    return { ...DEFAULT_SPEC, postgres: { parameters: { cluster: Object.fromEntries(settings) } } };
  };
  return new Life().leader(...SERVING).ann(specAt(1, specWith("a")), RAISE, specAt(2, specWith("b")));
}
