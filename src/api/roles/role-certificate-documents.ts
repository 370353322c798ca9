/** The schemas of the API's requests and answers for the client certificates of roles. */
import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { instant, NO_EXTRA_PROPERTIES } from "../http/schema.ts";

export const CERTIFICATE_SECONDS_DEFAULT = 90 * 86_400;
const SECONDS_MAX = 366 * 86_400;

/** A valid certificate request, so that the example works. Its private key no longer exists. */
const EXAMPLE_REQUEST = `-----BEGIN CERTIFICATE REQUEST-----
MIHHMHACAQAwDjEMMAoGA1UEAwwDYXBwMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcD
QgAEiPgk5tyJQlqskHKM9c67aa7EYijbS0U11cjfm0rux7/LY52fyGHvcFOJBj1F
PJUxzacjM0jIi3IMMoFx3i36naAAMAoGCCqGSM49BAMCA0cAMEQCIC7cprsGrYPZ
/6u4BQ7eBE1EAf1nebOvTGjDGggNae6BAiACGGPunbLezvxnBIjmfAlXWfzlbGhD
RKjxuIAmMoK5MQ==
-----END CERTIFICATE REQUEST-----
`;

export const RoleCertificateRequestSchema = t.Object(
  {
    csrPem: t.String({
      minLength: 1,
      maxLength: 10_000,
      description: "A certificate request (PKCS #10, PEM). Its subject is ignored",
    }),
    forSeconds: t.Optional(
      t.Integer({
        minimum: 60,
        maximum: SECONDS_MAX,
        default: CERTIFICATE_SECONDS_DEFAULT,
        description: "How long the certificate is valid",
      }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "RoleCertificateRequest",
    examples: [
      {
        csrPem: EXAMPLE_REQUEST,
        forSeconds: 7_776_000,
      },
    ],
  },
);

export const RoleCertificateSchema = t.Object(
  {
    role: t.String({ description: "The common name of the certificate" }),
    serial: t.String({ description: "Hexadecimal" }),
    expiresAt: instant,
    certificatePem: t.String(),
    caPem: t.String({
      description: "The cluster's authorities: for `sslrootcert`, unless there are `serverIssuers`",
    }),
    serverIssuers: t.Optional(
      t.Array(t.String(), {
        description:
          "If PostgreSQL uses your own certificates, their issuers. `sslrootcert` needs their root",
      }),
    ),
    notices: t.Array(t.String(), { description: "Why the certificate may not work yet" }),
  },
  { title: "RoleCertificate" },
);
export type RoleCertificateDocument = Static<typeof RoleCertificateSchema>;

const RevocationSchema = t.Object({
  by: t.String(),
  at: instant,
  pendingOn: t.Array(t.String(), {
    description: "Members whose PostgreSQL may still accept it",
  }),
});

export const RoleCertificatesSchema = t.Object(
  {
    certificates: t.Array(
      t.Object({
        role: t.String(),
        serial: t.String({ description: "Hexadecimal" }),
        by: t.String({ description: "Who requested it" }),
        issuedAt: instant,
        expiresAt: instant,
        revoked: t.Union([RevocationSchema, t.Null()], { description: "Null: it is not revoked" }),
      }),
    ),
  },
  {
    title: "RoleCertificates",
    examples: [
      {
        certificates: [
          {
            role: "app",
            serial: "4d2f7c0b9a6e41d38c5512f0a7be9d01",
            by: "ann",
            issuedAt: "2026-11-02T09:30:00.000Z",
            expiresAt: "2027-01-31T09:30:00.000Z",
            revoked: { by: "bob", at: "2026-11-20T17:05:12.000Z", pendingOn: ["m3"] },
          },
        ],
      },
    ],
  },
);
export type RoleCertificatesDocument = Static<typeof RoleCertificatesSchema>;
