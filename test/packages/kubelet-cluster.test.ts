/**
 * Three members under a real kubelet, with kube-proxy and CoreDNS. Writers in a pod of their own know only the Services'
 * names, from the first part to the last.
 */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { isWritableAndAllStreaming } from "../../src/demo/local-cluster.ts";
import { describeStory, LOGIN } from "../support/cluster-story.ts";
import {
  containersOf,
  KubeletCluster,
  POSTGRES_IMAGE,
  type SeenPod,
} from "../support/guest/kubelet-cluster.ts";
import { ROOT } from "../support/source-tree.ts";
import { wording } from "../support/wording/wording.ts";

const PODS = ["orders-0", "orders-1", "orders-2"] as const;
/** Over four times what it takes. */
const PROCESSOR_MINUTES = 120;
/** Of the guest's clock: much longer than a pooler needs to withdraw, and well within the grace period. */
const HELD_SECONDS = 15;

const role = { login: true, password: { file: "password" } };
const VALUES = {
  ...{ existingSecret: "orders", specSecret: "passwords", pooler: { enabled: true } },
  // One node with one core.
  spreading: { nodes: "preferred" },
  postgres: { resources: { requests: { cpu: "150m" } } },
  spec: {
    declared: {
      roles: { ledger: role, brief: role },
      databases: { ledger: { owner: "ledger", privileges: { brief: ["connect"] } } },
    },
    pooler: { roles: { brief: { mode: "transaction" } } },
  },
};

/** By their containers' names. */
const WRITERS = {
  direct: { PGHOST: "orders-primary", PGUSER: "ledger" },
  "session-pooling": { PGHOST: "orders-pooler", PGUSER: "ledger" },
  "transaction-pooling": { PGHOST: "orders-pooler", PGUSER: "brief" },
};
/** With time limits, as the manual asks of clients. */
const CONNECTION = {
  PGDATABASE: "ledger",
  PGPASSWORD: LOGIN.password,
  ...{ PGSSLMODE: "verify-full", PGSSLROOTCERT: "/client/ca.crt", PGSERVICEFILE: "/client/services" },
  PGSERVICE: "limits",
};
const LIMITS = "connect_timeout=10 keepalives_idle=5 keepalives_interval=2 tcp_user_timeout=15000";

const CLIENT = {
  ...{ apiVersion: "v1", kind: "Pod", metadata: { name: "client" } },
  spec: {
    securityContext: { runAsNonRoot: true, runAsUser: 999, seccompProfile: { type: "RuntimeDefault" } },
    volumes: [{ name: "client", configMap: { name: "client" } }],
    containers: Object.entries(WRITERS).map(([name, own]) => ({
      ...{ name, image: POSTGRES_IMAGE, command: ["bash", "/client/writer.sh"] },
      env: Object.entries({ ...CONNECTION, ...own }).map(([name, value]) => ({ name, value })),
      volumeMounts: [{ name: "client", mountPath: "/client" }],
      resources: { requests: { cpu: "30m" } },
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ["ALL"] } },
    })),
  },
};

const psql = (more: string) => `kubectl exec -i client -c direct -- psql -XAtq -v ON_ERROR_STOP=1 ${more}`;
const logOf = (writer: string) => `/var/log/containers/client_shop_${writer}-*.log`;
const idsIn = (log: string, word: string) => log.match(RegExp(`(?<= ${word} )[-0-9a-f]{36}$`, "gm")) ?? [];

async function helm(story: KubeletCluster, values: object): Promise<string> {
  await story.write("orders.json", JSON.stringify(values));
  return story.run("helm upgrade --install orders chart --values orders.json --wait --timeout 6m");
}

/** The primary and the others are in their Services, and nothing is wrong. Each writer goes on, and no acknowledged row is lost. @returns the primary. */
async function settle(story: KubeletCluster): Promise<string> {
  await story.untilWorks(`kubectl wait --for=condition=Ready --timeout=1m pod ${PODS.join(" ")}`);
  const { reign } = await story.untilSeen(
    (seen) => isWritableAndAllStreaming(seen) && seen.warnings.length === 0,
  );
  const primary = reign?.primary ?? "";
  const services = { primary: [primary], standbys: PODS.filter((pod) => pod !== primary), pooler: PODS };
  for (const [service, pods] of Object.entries(services))
    await story.untilWorks(`kubectl get endpointslices -l kubernetes.io/service-name=orders-${service} \\
      -o jsonpath='{.items[*].endpoints[?(@.conditions.ready==true)].targetRef.name}' | xargs -n1 | sort | xargs | grep -x '${pods.join(" ")}'`);
  const committedBy = async (writer: string) => idsIn(await story.run(`cat ${logOf(writer)}`), "committed");
  const goOn = async (writer: string) => {
    const before = (await committedBy(writer)).length;
    await story.untilWorks(`[ $(grep -c ' committed ' ${logOf(writer)}) -gt ${before} ]`);
    return committedBy(writer);
  };
  const acknowledged = (await Promise.all(Object.keys(WRITERS).map(goOn))).flat();
  const rows = new Set((await story.run(psql("-c 'SELECT id FROM ledger'"))).split("\n"));
  expect(acknowledged.length).toBeGreaterThanOrEqual(Object.keys(WRITERS).length);
  expect(acknowledged.filter((id) => !rows.has(id))).toEqual([]);
  return primary;
}

/** Of each writer, the transactions that have begun and were not committed, with its next line. The last may still run. */
async function failedTransactions(story: KubeletCluster): Promise<readonly string[]> {
  const failed: string[] = [];
  for (const writer of Object.keys(WRITERS)) {
    const log = await story.run(`cat ${logOf(writer)}`);
    const committed = new Set(idsIn(log, "committed"));
    for (const id of idsIn(log, "began").slice(0, -1))
      if (!committed.has(id))
        failed.push(`${writer}: ${log.slice(log.indexOf(id)).split("\n", 2).join(" ")}`);
  }
  return failed;
}

/** Opens a transaction through a pod's pooler, lets `end` begin that pod's end, and commits well into it. */
async function commitWhileEnding(
  story: KubeletCluster,
  pod: SeenPod,
  end: () => Promise<unknown>,
): Promise<void> {
  const { name, uid } = pod.metadata;
  const transaction = story.run(`{
      echo "BEGIN; INSERT INTO ledger VALUES ('${uid}') RETURNING 'open';"
      until grep -qs supervisor.end.begun ${story.logFiles(pod, "postgres")}; do sleep 1; done
      sleep ${HELD_SECONDS}
      echo "COMMIT;"
    } | ${psql(`-h ${name}.orders-members.shop.svc.cluster.local -p 6432`)} >${uid}`);
  await Promise.all([transaction, story.untilWorks(`grep open ${uid}`).then(end)]);
}

/** It has ended by its preStop, with PostgreSQL shut down, and nothing was killed. */
async function expectOrderlyEnd(story: KubeletCluster, pod: SeenPod): Promise<void> {
  const last = containersOf(await story.untilGone(pod));
  expect(last.map(({ state }) => state.terminated?.exitCode)).toEqual([0, 0]);
  expect(last.map(({ restartCount }) => restartCount)).toEqual([0, 0]);
  expect(await story.run(`grep -c supervisor.end.done ${story.logFiles(pod, "postgres")}`)).toBe("1");
  expect(await story.events("FailedPreStopHook")).toBe("");
}

const countOf = (story: KubeletCluster, { metadata }: SeenPod) =>
  story.run(psql(`-c "SELECT count(*) FROM ledger WHERE id = '${metadata.uid}'"`));
const guacamole = (story: KubeletCluster, args: string) =>
  story.run(`kubectl exec orders-0 -c postgres -- guacamole ${args}`);

/** Oldest first. */
async function changesOfPrimary(story: KubeletCluster): Promise<readonly { kind: string; from: string }[]> {
  return JSON.parse(await guacamole(story, "history list --output=json")).toReversed();
}

describeStory(
  "three members of the chart under a real kubelet",
  () => new KubeletCluster(PROCESSOR_MINUTES),
  (part) => {
    /** As the last part has left it: each look costs the guest some seconds. */
    let primary = "";

    part("get a node, and volumes", async (story) => {
      await story.prepare(...PODS);
      expect(await story.run("kubectl get node guest -o jsonpath={.status.nodeInfo}")).toContain(
        "containerd://",
      );
    });

    part("are installed by Helm, whose hooks see the spec applied", async (story) => {
      await story.run(`kubectl create secret generic passwords --from-literal password=${LOGIN.password}`);
      expect(await helm(story, VALUES)).toContain(wording("spec-is-applied"));
    });

    part("are found by their Services' names", async (story) => {
      const table =
        "CREATE TABLE ledger (id uuid PRIMARY KEY DEFAULT gen_random_uuid()); GRANT ALL ON ledger TO brief; GRANT CONNECT ON DATABASE ledger TO brief";
      const login = `host=orders-primary user=ledger password=${LOGIN.password}`;
      await story.untilWorks(`kubectl exec orders-0 -c postgres -- psql -X '${login}' -c '${table}'`);
      const data = {
        "ca.crt": await guacamole(story, "certificates ca"),
        services: `[limits]\n${LIMITS.replaceAll(" ", "\n")}\n`,
        "writer.sh": readFileSync(join(ROOT, "test/support/guest/writer.sh"), "utf8"),
      };
      await story.create([
        { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "client" }, data },
        CLIENT,
      ]);
      await story.run("kubectl wait --for=condition=Ready --timeout=5m pod client");
      primary = await settle(story);
      expect(await story.run(psql("-h orders-standbys -c 'SELECT pg_is_in_recovery()'"))).toBe("t");
    });

    part("hand over when the primary's pod is deleted, and fail no transaction", async (story) => {
      const [pod, before] = [await story.pod(primary), await changesOfPrimary(story)];
      await commitWhileEnding(story, pod, () => story.run(`kubectl delete pod ${primary} --wait=false`));
      await expectOrderlyEnd(story, pod);
      primary = await settle(story);
      expect(primary).not.toBe(pod.metadata.name);
      expect((await changesOfPrimary(story)).slice(before.length)).toMatchObject([
        { kind: "switchover", from: pod.metadata.name },
      ]);
      expect(await countOf(story, pod)).toBe("1");
      expect(await failedTransactions(story)).toEqual([]);
    });

    part("are updated one by one, with switchovers only, and fail no transaction", async (story) => {
      // The first pod to end is a standby's then: its pooler's transaction runs on another pod.
      if (primary === "orders-2") await guacamole(story, "switchover --to orders-1 --yes");
      const before = await changesOfPrimary(story);
      const [first, ...others] = await Promise.all([
        story.pod("orders-2"),
        story.pod("orders-1"),
        story.pod("orders-0"),
      ]);
      await commitWhileEnding(story, first, () =>
        helm(story, { ...VALUES, podAnnotations: { revision: "second" } }),
      );
      for (const pod of [first, ...others]) await expectOrderlyEnd(story, pod);
      primary = await settle(story);
      const changes = (await changesOfPrimary(story)).slice(before.length);
      expect(new Set(changes.map(({ kind }) => kind))).toEqual(new Set(["switchover"]));
      expect(new Set(changes.map(({ from }) => from)).size).toBe(changes.length);
      expect(await countOf(story, first)).toBe("1");
      expect(await failedTransactions(story)).toEqual([]);
    });

    part(
      "lose no row when the primary's pod is deleted by force, and its successor starts at once",
      async (story) => {
        const pod = await story.pod(primary);
        await story.run(`kubectl delete pod ${primary} --force`);
        await story.untilGone(pod);
        await settle(story);
      },
    );
  },
  KubeletCluster.refusal(),
);
