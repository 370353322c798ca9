import { t } from "elysia";
import { isSurplusPod } from "../../cluster/kubernetes/pod.ts";
import { read } from "../http/endpoint.ts";
import { ApiProblem } from "../http/problem.ts";

export const kubernetesRoutes = [
  read("GET /v1/kubernetes/pod", {
    scope: "operator",
    group: "members",
    summary: "Show whether the Helm chart has been scaled down below this member's pod",
    description: "The member asks Kubernetes now. If `isSurplus` is true, the Raft leader removes it.",
    answers: { 200: t.Object({ member: t.String(), isSurplus: t.Boolean() }) },
    async show({ ports }) {
      const desiredPods = await ports.readDesiredPods();
      if (desiredPods.ok)
        return {
          member: ports.name,
          isSurplus: desiredPods.value !== null && isSurplusPod(desiredPods.value, ports.name),
        };
      throw new ApiProblem({
        status: 503,
        code: "kubernetes-unavailable",
        detail: `The chart's number of members cannot be read: ${desiredPods.error}.`,
        hint: "'guacamole status' shows the problems that the Raft leader has with Kubernetes.",
      });
    },
  }),
];
