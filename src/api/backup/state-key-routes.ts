/** The routes that manage the public keys for which each backup encrypts the cluster state. */
import { t } from "elysia";
import { KEYS_MAX, keyIdOf } from "../../cluster/backup/state-keys.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterCall, read, specChange } from "../http/endpoint.ts";
import { notFound } from "../http/problem.ts";
import { EmptyRequestSchema, NO_EXTRA_PROPERTIES } from "../http/schema.ts";
import { conflictingValueProblem } from "../spec/section.ts";
import { prepareSectionChange } from "../spec/validate-spec.ts";
import { PublicKeySchema } from "./backups-section.ts";

const KeysSchema = t.Array(t.Object({ id: t.String(), publicKey: t.String() }, { title: "BackupKey" }));

export const stateKeyRoutes = [
  read("GET /v1/backups/keys", {
    scope: "viewer",
    group: "backups",
    summary: "List the public keys for which new backups encrypt the cluster state",
    answers: { 200: KeysSchema },
    show: describeKeys,
  }),
  specChange("POST /v1/backups/keys", {
    scope: "admin",
    group: "backups",
    summary: "Add a public key for the cluster state in backups",
    description:
      "Anyone who has its secret key can read the key of the cluster's CA from every later backup.",
    body: t.Object(
      { publicKey: PublicKeySchema },
      {
        ...NO_EXTRA_PROPERTIES,
        title: "AddBackupKey",
        examples: [{ publicKey: `gcm_backup_public.${"09".repeat(32)}` }],
      },
    ),
    answers: { 200: KeysSchema },
    change(call) {
      const [keys, { publicKey }] = [keysOf(call.state), call.body];
      if (keys.includes(publicKey)) return { change: null };
      if (keys.length >= KEYS_MAX)
        throw conflictingValueProblem(
          "publicKey",
          `the cluster has ${KEYS_MAX} keys, which is the limit: remove one first`,
        );
      return changeKeys(call, [...keys, publicKey]);
    },
    show: describeKeys,
  }),
  specChange("DELETE /v1/backups/keys/:id", {
    scope: "admin",
    group: "backups",
    summary: "Stop using a key for future backups",
    description: "Existing backups are not changed, and this key still decrypts them.",
    params: { id: t.String({ maxLength: 64, description: "The key's id" }) },
    body: EmptyRequestSchema,
    answers: { 200: KeysSchema },
    change(call) {
      const keys = keysOf(call.state);
      const remainingKeys = keys.filter((each) => keyIdOf(each) !== call.params.id);
      if (remainingKeys.length < keys.length) return changeKeys(call, remainingKeys);
      throw notFound(
        "backup-key-unknown",
        "The spec has no key with this id.",
        "'guacamole backup key list' shows the keys.",
      );
    },
    show: describeKeys,
  }),
];

function keysOf({ spec }: ClusterState): readonly string[] {
  return spec.backups?.publicKeys ?? [];
}

function describeKeys({ state }: { readonly state: ClusterState }) {
  return keysOf(state).map((publicKey) => ({ id: keyIdOf(publicKey), publicKey }));
}

function changeKeys(call: ClusterCall, publicKeys: readonly string[]) {
  const { publicKeys: _before, ...others } = call.state.spec.backups ?? {};
  const backups = publicKeys.length === 0 ? others : { ...others, publicKeys };
  return prepareSectionChange(call, { backups: Object.keys(backups).length === 0 ? null : backups });
}
