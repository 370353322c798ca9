/** The route of docs/guide/kubernetes.md. */
import { ChartCluster, IMAGE, NAMESPACE } from "../../kubernetes/chart-cluster.ts";
import type { PlayedPod } from "../../kubernetes/played-pod.ts";
import { type DeployedHost, type Route, succeedOn } from "../deployment.ts";

const STORAGE = "/backup";

/** The storage is a volume that all pods share, as in "Backups" of docs/reference/kubernetes.md. */
const VALUES = {
  existingSecret: "orders",
  image: IMAGE,
  pooler: { enabled: true },
  extraVolumes: [{ name: "backup", persistentVolumeClaim: { claimName: "backup" } }],
  postgres: { extraVolumeMounts: [{ name: "backup", mountPath: STORAGE }] },
  member: { extraEnv: [{ name: "GUACAMOLE_POSTGRES_BACKUP_DIR", value: `${STORAGE}/base` }] },
};

function hostOf({ images }: ChartCluster, { pod, host }: PlayedPod): DeployedHost {
  const { name, uid } = pod.metadata;
  return {
    ...host,
    name,
    dnsName: `${name}.orders-members.${NAMESPACE}.svc.cluster.local`,
    shell: (script) => images.ask("exec", `${uid}-postgres`, "sh", "-c", script),
  };
}

export const BY_CHART: Route<ChartCluster> = {
  title: "from the Helm chart",
  refusal: ChartCluster.refusal(),
  make: () => new ChartCluster(),
  async setUp(story) {
    await story.prepare();
    await story.run(
      "kubectl create secret generic orders --from-literal cluster-secret=$(openssl rand -hex 32)",
    );
    await story.api.send("POST", `/api/v1/namespaces/${NAMESPACE}/persistentvolumeclaims`, {
      metadata: { name: "backup" },
      spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
    });
    await story.helm(VALUES);
    const hosts = story.pods.map((pod) => hostOf(story, pod));
    for (const host of hosts) await succeedOn(host, `mkdir -p ${STORAGE}/base ${STORAGE}/wal`);
    return { hosts, outside: { address: story.network.ownAddress, enter: [] }, storage: STORAGE };
  },
};
