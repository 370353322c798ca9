/**
 * Defines the request and answer bodies of the link's routes. The other site may run a later release, so
 * unknown fields are dropped between sites. An unknown field at the top level of a request is refused
 * instead, and the sender repeats the request without it.
 */

import { t } from "elysia";
import { IDENT_MAPS_MAX, NAMES_MAX, RULES_MAX } from "../../cluster/hba/hba-rule.ts";
import { SLOT_NAME_PATTERN } from "../../cluster/replication/replication-slots.ts";
import { DECLARATIONS_MAX } from "../../cluster/roles/declared.ts";
import { REPORTED_LOGICAL_SLOTS_MAX } from "../../cluster/site/carried-slots.ts";
import { ImpactSchema } from "../http/impact-document.ts";
import { instant, NO_EXTRA_PROPERTIES, ONE_LINE, orNull } from "../http/schema.ts";
import { ReadinessSchema } from "./site-documents.ts";

const count = t.Number({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER, multipleOf: 1 });
/** Milliseconds since 1970, up to the largest value that a `Date` can hold. */
const time = t.Number({ minimum: 0, maximum: 8.64e15 });
const singleLineText = (maxLength: number) => t.String({ maxLength, pattern: ONE_LINE });
const identifier = t.String({ pattern: "^[A-Za-z0-9-]{1,128}$" });
const address = t.String({
  pattern: "^([A-Za-z0-9_.-]{1,253}|\\[[0-9A-Fa-f:.]{2,45}\\]):[0-9]{1,5}$",
  description: "host:port",
});

export const LinkRequestSchema = t.Object(
  {
    ttlSeconds: t.Optional(
      t.Integer({
        minimum: 60,
        maximum: 7 * 24 * 3600,
        default: 3600,
        description: "For how many seconds the token is valid",
      }),
    ),
    sharedHash: t.Optional(
      t.String({
        pattern: "^[0-9a-f]{64}$",
        description: "Sent by members that link with a spec file's secret. Each value works for one link",
      }),
    ),
  },
  { ...NO_EXTRA_PROPERTIES, title: "LinkRequest", examples: [{ ttlSeconds: 600 }] },
);

export const LinkTokenSchema = t.Object(
  {
    token: t.String({ description: "The token links one cluster, and is shown only once" }),
    address: t.String({ description: "host:port of the API of the member that answered" }),
    expiresAt: instant,
  },
  { title: "LinkToken" },
);

export const UnlinkedSchema = t.Object(
  { isLinked: t.Boolean({ description: "Whether the cluster has a link now" }) },
  { title: "Unlinked" },
);

export const FollowSiteRequestSchema = t.Object(
  {
    address,
    token: t.String({ maxLength: 400, description: "From `POST /v1/site/link` on the primary cluster" }),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "FollowSiteRequest",
    examples: [{ address: "10.0.0.1:8008", token: "gcm_link.ID.SECRET.FINGERPRINT" }],
  },
);

/** The description of `leaveSlots`, for both the site switchover's request and the check before it. */
export const LEAVE_SLOTS_DESCRIPTION =
  "Continue without logical slots that the other site has not fully copied; those slots are lost";

export const HandoverRequestSchema = t.Object(
  {
    interrupt: t.Optional(
      t.Boolean({
        default: false,
        description: "Continue if transactions outlast the poolers' pause; those transactions fail",
      }),
    ),
    leaveSlots: t.Optional(t.Boolean({ default: false, description: LEAVE_SLOTS_DESCRIPTION })),
  },
  { ...NO_EXTRA_PROPERTIES, title: "HandoverRequest", examples: [{}] },
);

const notices = t.Array(t.String(), { description: "What would be degraded after a site switchover" });

export const HandoverCheckSchema = t.Object(
  {
    site: t.String({ description: "The name of the site that would take over" }),
    objections: t.Array(t.String(), {
      description: "The reasons why it cannot take over now. Empty if it can",
    }),
    notices,
    slots: t.Optional(t.Array(t.String(), { description: "The logical slots that would continue there" })),
    readiness: t.Optional(ReadinessSchema),
    price: t.Optional(ImpactSchema),
  },
  { title: "HandoverCheck" },
);

const history = t.Object({
  timeline: count,
  ancestors: t.Array(t.Object({ timeline: count, endLsn: count }), { maxItems: 10_000 }),
  mark: orNull(singleLineText(200)),
});

const slotName = t.String({ pattern: SLOT_NAME_PATTERN.source });
const databaseSystemFields = { systemIdentifier: identifier, major: count };

const siteDataSchema = t.Object({
  ...databaseSystemFields,
  step: count,
  upgradedFrom: t.Optional(t.Object({ ...databaseSystemFields, history, endLsn: count, atMs: time })),
  wayBackUntilMs: t.Optional(time),
});

const report = t.Object({
  data: t.Optional(siteDataSchema),
  tookAt: count,
  wasOffered: t.Boolean(),
  tookFrom: orNull(count),
  tookMarks: t.Optional(t.Array(t.Object({ timeline: count, mark: singleLineText(200) }), { maxItems: 100 })),
  refused: count,
  offer: orNull(
    t.Object({
      term: count,
      history,
      lsn: count,
      slots: t.Optional(t.Array(slotName, { maxItems: REPORTED_LOGICAL_SLOTS_MAX })),
    }),
  ),
  servedAt: count,
});

const site = t.Object({
  clusterId: identifier,
  name: singleLineText(63),
  apiAddresses: t.Array(address, { minItems: 1, maxItems: 200 }),
  postgresAddresses: t.Array(address, { maxItems: 200 }),
  trustedPem: t.String({ maxLength: 16_000, pattern: "^-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\\s-]+$" }),
  hasPoolers: t.Optional(t.Literal(true)),
  sharesPassword: t.Optional(t.Literal(true)),
});

const testFiles = t.Object({ ids: t.Array(identifier, { maxItems: 200 }), nonce: identifier });
const freeText = t.String({ maxLength: 8_000 });
const flag = t.Optional(t.Boolean());
const searchResultFields = {
  sought: t.Optional(t.Object({ hasFile: flag, isEncrypted: flag })),
  whyNotSought: t.Optional(freeText),
};
const limits = t.Record(t.String(), count, { maxProperties: 20 });

/** The first request of a new standby cluster, with which it uses the link token. */
export const IntroductionSchema = t.Object({
  site,
  /** If true, this is a dry run: nothing is stored, and the token stays valid. */
  isTrial: t.Boolean(),
  featureLevel: t.Optional(count),
  seeks: t.Optional(testFiles),
});

/**
 * The primary site's answer to the first request of a new standby cluster. Unless that request was a dry run,
 * `secret` is the link's new secret.
 */
export const IntroductionAnswerSchema = t.Object({
  site,
  report,
  secret: identifier,
  featureLevel: t.Optional(count),
  ...searchResultFields,
});

const messageFields = {
  report,
  heard: report,
  site,
  isLeader: t.Boolean(),
  wal: orNull(
    t.Object({
      timeline: count,
      lsn: count,
      role: t.Union([t.Literal("writes"), t.Literal("streams"), t.Literal("waits")]),
      // Without this leniency, the message of a site that is too old would be invalid instead of refused.
      systemIdentifier: t.Optional(identifier),
    }),
  ),
  mirrorHash: orNull(identifier),
  copies: t.Optional(
    t.Object({
      slots: t.Array(
        t.Object({
          name: slotName,
          reach: t.Object({ confirmedLsn: count, restartLsn: count, catalogXmin: count }),
        }),
        { maxItems: REPORTED_LOGICAL_SLOTS_MAX },
      ),
      problem: t.Optional(singleLineText(1_000)),
    }),
  ),
  isUpgrading: t.Optional(t.Literal(true)),
  limits: t.Optional(
    t.Object({
      running: limits,
      wanted: limits,
      restartId: t.Optional(freeText),
      whyNotRaised: t.Optional(freeText),
    }),
  ),
  // The `state` of a check is any string, because a later release may have more states.
  trial: t.Optional(
    t.Object({
      ageMs: count,
      checks: t.Array(t.Object({ subject: freeText, state: freeText, text: freeText }), { maxItems: 50 }),
    }),
  ),
  featureLevel: t.Optional(count),
};

const handoverRequirementsSchema = t.Object({
  systemIdentifier: identifier,
  major: orNull(count),
  history,
  lsn: count,
  limits,
  wantedLimits: limits,
  libraries: t.Array(singleLineText(1_000), { maxItems: 200 }),
  troubles: t.Array(t.String({ maxLength: 2_000 }), { maxItems: 100 }),
  mirrorHash: identifier,
  isLogical: t.Optional(t.Boolean()),
  hasArchive: t.Optional(t.Boolean()),
  hasSchedule: t.Optional(t.Boolean()),
  hasBackups: t.Optional(t.Boolean()),
  hasStateKey: t.Optional(t.Boolean()),
  doubtedLsn: t.Optional(count),
  generation: count,
  certificates: t.Object({
    root: orNull(t.Object({ name: freeText, keyId: orNull(freeText) })),
    names: t.Array(singleLineText(300), { maxItems: 200 }),
    isHostNamed: t.Boolean(),
    clientAuthorities: t.Array(singleLineText(200), { maxItems: 1_000 }),
  }),
});

export const SiteRequestSchema = t.Object({
  ...messageFields,
  wantsMirror: t.Optional(t.Literal(true)),
  /** Asks whether the receiving site could become the primary site, given these requirements. */
  needs: t.Optional(handoverRequirementsSchema),
  /** Asks whether the receiving site could clone this major version after an upgrade. */
  upgradeTo: t.Optional(t.Integer({ minimum: 1, maximum: 99 })),
  wantsTrial: t.Optional(t.Literal(true)),
  wantsNeeds: t.Optional(t.Literal(true)),
  seeks: t.Optional(testFiles),
});

const names = t.Array(singleLineText(1_000), { minItems: 1, maxItems: NAMES_MAX });
const ruleIndices = t.Array(count, { maxItems: RULES_MAX });
/**
 * Declarations are not validated in detail here, because the catalog loop quotes everything that it sends,
 * and checks each declaration against the server.
 */
const declarations = t.Record(t.String(), t.Record(t.String(), t.Unknown()), {
  maxProperties: DECLARATIONS_MAX,
});

const rule = t.Object({
  name: t.Optional(singleLineText(40)),
  type: singleLineText(20),
  databases: names,
  users: names,
  address: t.Optional(singleLineText(300)),
  method: singleLineText(40),
  options: t.Optional(t.Record(t.String(), t.String())),
  comment: t.Optional(t.String()),
  roles: t.Optional(names),
  members: t.Optional(names),
});

const identMap = t.Object({
  name: t.Optional(singleLineText(40)),
  map: t.String(),
  systemUser: t.String(),
  databaseUser: t.String(),
});

const mirror = t.Object({
  fromFiles: t.Optional(t.Array(t.String({ maxLength: 200 }), { maxItems: 10_000 })),
  roles: declarations,
  databases: declarations,
  drift: t.Union([t.Literal("correct"), t.Literal("report")]),
  access: orNull(
    t.Object({
      hba: t.Array(rule, { maxItems: RULES_MAX }),
      identMaps: t.Optional(t.Array(identMap, { maxItems: IDENT_MAPS_MAX })),
      untrusted: t.Optional(t.Object({ hba: ruleIndices, identMaps: ruleIndices })),
    }),
  ),
  requiresTls: t.Boolean(),
  powerfulRoles: orNull(t.Record(t.String(), t.Array(t.String()), { maxProperties: DECLARATIONS_MAX })),
});

export const SiteAnswerSchema = t.Object({
  ...messageFields,
  mirror: t.Optional(mirror),
  needs: t.Optional(handoverRequirementsSchema),
  ...searchResultFields,
  /** The objections in answer to `needs`, or to `upgradeTo`. */
  objections: t.Optional(t.Array(t.String({ maxLength: 1_000 }), { maxItems: 50 })),
  notices: t.Optional(t.Array(t.String({ maxLength: 1_000 }), { maxItems: 50 })),
});
