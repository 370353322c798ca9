import { formatPosition } from "../../base/lsn.ts";
import { operation, read } from "../http/endpoint.ts";
import { toInstant } from "../http/instant.ts";
import { conflict } from "../http/problem.ts";
import { describeLastReadinessTest } from "./describe-readiness.ts";
import {
  createLossAcceptanceToken,
  LOSS_TOKEN_LIFETIME_MS,
  planPromotion,
  requireValidLossToken,
} from "./plan-promotion.ts";
import { PromotionRequestSchema, PromotionSchema } from "./site-documents.ts";

/** The routes that promote a site without the other site's cooperation. */
export const promotionRoutes = [
  read("GET /v1/site/promotion", {
    scope: "operator",
    group: "site",
    summary: "Show the possible data loss of promoting this standby cluster now",
    answers: { 200: PromotionSchema },
    async show({ ports, snapshot, state }) {
      const plan = await planPromotion(ports, snapshot);
      const expiresAtMs = ports.clock.wallMs() + LOSS_TOKEN_LIFETIME_MS;
      const readiness = state.following == null ? null : describeLastReadinessTest(snapshot);
      return {
        ...(readiness && { readiness }),
        position: formatPosition(plan.position),
        findings: [...plan.findings],
        wouldLose: plan.loss,
        token: plan.loss === null ? null : createLossAcceptanceToken(state, plan, expiresAtMs),
        expiresAt: plan.loss === null ? null : toInstant(expiresAtMs),
      };
    },
  }),
  operation("POST /v1/site/promotion", {
    scope: "operator",
    group: "site",
    summary: "Promote this standby cluster",
    description:
      "Without `acceptLoss`, it is refused unless this site's last WAL record is the source's shutdown checkpoint, and no host of the source can accept writes. With `acceptLoss`, it also works on a site whose site switchover has an unknown result.",
    body: PromotionRequestSchema,
    async change({ ports, snapshot, state, body: { acceptLoss } }, operationId) {
      const plan = await planPromotion(ports, snapshot);
      const { position, loss } = plan;
      if (loss !== null && acceptLoss === undefined)
        throw conflict(
          "loss-not-accepted",
          `This would be lost: ${loss}. Nothing was changed.`,
          "'guacamole site promote --accept-loss' accepts that.",
        );
      if (loss !== null && acceptLoss !== undefined)
        requireValidLossToken(state, plan, acceptLoss, ports.clock.wallMs());
      if (state.following == null) return { kind: "reclaim", operationId, term: plan.number, loss };
      return { kind: "begin-promotion", operationId, epoch: state.following.epoch, position, loss };
    },
  }),
];
