/** Schemas of forming and joining a cluster. */

import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { ZONE_NAME_PATTERN } from "../../cluster/member.ts";
import { instant, memberName, NO_EXTRA_PROPERTIES } from "../http/schema.ts";

export const JoinTokenRequestSchema = t.Object(
  {
    ttlSeconds: t.Optional(
      t.Integer({
        minimum: 60,
        maximum: 7 * 24 * 3600,
        default: 3600,
        description: "For how many seconds the token is valid",
      }),
    ),
    replaces: t.Optional(
      t.String({
        maxLength: 60,
        description:
          "Name of a member. The new member takes this name under a new id, and the old one is removed",
      }),
    ),
  },
  { ...NO_EXTRA_PROPERTIES, title: "JoinTokenRequest", examples: [{}, { replaces: "m3" }] },
);

export const JoinTokenSchema = t.Object(
  {
    id: t.String(),
    token: t.String({ description: "The token is shown once, and not stored" }),
    expiresAt: instant,
    command: t.String({ description: "What to run on the new member's host" }),
  },
  { title: "JoinToken" },
);

export type JoinTokenDocument = Static<typeof JoinTokenSchema>;

export const FormRequestSchema = t.Object(
  {
    name: t.Optional(
      t.String({
        pattern: "^[A-Za-z][A-Za-z0-9_.-]{0,62}$",
        description: "Name of the cluster",
        default: "main",
      }),
    ),
    requireTls: t.Optional(
      t.Boolean({
        description: "Whether all clients need TLS to connect over the network, until other rules are set",
        default: true,
      }),
    ),
  },
  { ...NO_EXTRA_PROPERTIES, title: "FormRequest", examples: [{ name: "orders" }] },
);

export const FormedSchema = t.Object(
  {
    clusterId: t.String(),
    memberId: t.String(),
    token: t.String({ description: "The first admin token. It is shown once, and not stored" }),
    caPem: t.String(),
  },
  { title: "Formed" },
);

export const address = t.String({
  pattern: "^(\\[[0-9A-Fa-f:.]+\\]|[A-Za-z0-9._-]+):[0-9]{1,5}$",
  maxLength: 300,
  description: "host:port",
});

export const JoinRequestSchema = t.Object(
  {
    address,
    token: t.String({ maxLength: 400, description: "The join token" }),
    expectedName: t.Optional(
      t.String({ maxLength: 63, description: "If given, the cluster must have this name" }),
    ),
  },
  { ...NO_EXTRA_PROPERTIES, title: "JoinRequest", examples: [{ address: "10.0.0.1:8008", token: "…" }] },
);

export const JoinedSchema = t.Object(
  { clusterId: t.String(), clusterName: t.String(), memberId: t.String() },
  { title: "Joined" },
);

export const AdmitRequestSchema = t.Object(
  {
    tokenId: t.String({ maxLength: 64 }),
    secret: t.String({ maxLength: 128 }),
    csrPem: t.String({ maxLength: 20_000 }),
    name: memberName,
    hosts: t.Array(t.String({ pattern: "^[A-Za-z0-9.:_-]{1,255}$" }), { maxItems: 32 }),
    addresses: t.Object(
      { api: address, peer: address, postgres: t.Union([address, t.Literal("")]) },
      NO_EXTRA_PROPERTIES,
    ),
    kind: t.Union([t.Literal("data"), t.Literal("witness")]),
    tags: t.Object(
      {
        failoverPriority: t.Integer(),
        isNoFailover: t.Boolean(),
        isNoSync: t.Optional(t.Boolean()),
        isCloneSource: t.Optional(t.Boolean()),
        zone: t.Optional(t.String({ pattern: ZONE_NAME_PATTERN.source })),
      },
      NO_EXTRA_PROPERTIES,
    ),
  },
  { ...NO_EXTRA_PROPERTIES, title: "AdmitRequest" },
);

export type AdmitRequestDocument = Static<typeof AdmitRequestSchema>;

export const DiscoveryAnswerSchema = t.Object(
  { answer: t.String({ description: "Encrypted" }) },
  { title: "Meeting" },
);

export const AdmissionSchema = t.Object(
  {
    clusterId: t.String(),
    clusterName: t.String(),
    memberId: t.String(),
    caPem: t.String(),
    trustedPem: t.Optional(
      t.String({
        description: "The certificates of all authorities that it should trust. Default: `caPem` alone",
      }),
    ),
    certificatePem: t.String(),
    peers: t.Array(t.Object({ id: t.String(), name: t.String(), address: t.String() })),
    promotableFrom: t.Number(),
    recoveryEpoch: t.Optional(
      t.Number({ description: "How often the group was recovered from one survivor. Absent: never" }),
    ),
  },
  { title: "Admission" },
);

export type AdmissionDocument = Static<typeof AdmissionSchema>;
