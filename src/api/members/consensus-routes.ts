import { readFile, rm } from "node:fs/promises";
import { messageOf } from "../../base/message-of.ts";
import type { StateBackup } from "../../cluster/consensus.ts";
import { encryptState } from "../backup/encrypted-state.ts";
import { plain, read } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { requireConsensus } from "../http/read-snapshot.ts";
import { ConsensusSchema } from "./consensus-documents.ts";
import { describeConsensus } from "./describe-consensus.ts";

/** The endpoints that show the state of the Raft group, and that download a backup of the cluster state. */
export const consensusRoutes = [
  read("GET /v1/consensus", {
    scope: "viewer",
    group: "cluster",
    summary: "Show the Raft group: leader, log, voters, learners",
    description: "This is the answering member's view. Only the leader knows the followers' progress.",
    answers: { 200: ConsensusSchema },
    show: ({ ports, snapshot, query }) =>
      describeConsensus(snapshot, ports.name, query.consistency ?? "local"),
  }),
  plain("GET /v1/backup", {
    scope: "admin",
    group: "cluster",
    summary: "Back up the cluster state as one file",
    description:
      "This is guacamole's own state, with its secrets: `GET /v1/backups` lists the backups of PostgreSQL. The header X-Guacamole-Index has its position in the log. The file contains the key of the cluster's certificate authority. It is encrypted for the recovery keys that the header X-Guacamole-Recovery-Keys names. Without that header it is plain: keep it secret. 'guacamole recover restore' reads it.",
    produces: "application/octet-stream",
    isSecret: true,
    handle: async ({ ports }) => sendBackup(ports, await writeBackup(ports)),
  }),
];

async function writeBackup(ports: ApiPorts): Promise<StateBackup> {
  const consensus = requireConsensus(ports);
  try {
    return await consensus.backup();
  } catch (error) {
    ports.log.error("api.backup-failed", { error: messageOf(error) });
    throw new ApiProblem({
      status: 503,
      code: "backup-failed",
      detail: "The backup could not be written; nothing was changed.",
      hint: "Check the free space in this member's data directory, and its log. Or ask another member.",
    });
  }
}

/** Sends the backup, encrypted for the spec's recovery keys if it has any. Nothing remains on disk. */
async function sendBackup(ports: ApiPorts, { path, term, index }: StateBackup): Promise<Response> {
  const snapshot = await readFile(path).finally(() => rm(path, { force: true }));
  const { name, spec } = requireConsensus(ports).state;
  const { publicKeys = [] } = spec.backups ?? {};
  const encrypted =
    publicKeys.length === 0
      ? null
      : await encryptState({ snapshot, sealedAtMs: ports.clock.wallMs() }, publicKeys);
  return new Response(encrypted?.text ?? snapshot, {
    headers: {
      "content-type": "application/octet-stream",
      "content-disposition": `attachment; filename="${name}-${index}.backup"`,
      "x-guacamole-term": String(term),
      "x-guacamole-index": String(index),
      ...(encrypted === null ? {} : { "x-guacamole-recovery-keys": encrypted.keyIds.join() }),
    },
  });
}
