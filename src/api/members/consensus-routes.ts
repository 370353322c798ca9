import { createReadStream, fstatSync, openSync, unlinkSync } from "node:fs";
import { Readable } from "node:stream";
import { messageOf } from "../../base/message-of.ts";
import type { StateBackup } from "../../cluster/consensus.ts";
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
      "This is guacamole's own state, with its secrets: `GET /v1/backups` lists the backups of PostgreSQL. The header X-Guacamole-Index has its position in the log. The file contains the key of the cluster's certificate authority: keep it secret. 'guacamole recover restore' reads it.",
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

/**
 * Sends the backup file as the response. The file is unlinked as soon as it is open, so that nothing remains
 * on disk however the transfer ends.
 */
function sendBackup(ports: ApiPorts, { path, term, index }: StateBackup): Response {
  const file = openSync(path, "r");
  unlinkSync(path);
  const { size } = fstatSync(file);
  const stream = Readable.toWeb(createReadStream("", { fd: file, autoClose: true }));
  const name = `${ports.consensus()?.state.name ?? "cluster"}-${index}.backup`;
  return new Response(stream as unknown as ReadableStream<Uint8Array>, {
    headers: {
      "content-type": "application/octet-stream",
      "content-length": String(size),
      "content-disposition": `attachment; filename="${name}"`,
      "x-guacamole-term": String(term),
      "x-guacamole-index": String(index),
    },
  });
}
