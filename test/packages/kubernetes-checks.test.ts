/** What fails in Helm and what must not, the poolers' Service, and a new install beside an archive: against a real control plane. */
import { expect } from "bun:test";
import { describeStory } from "../support/cluster-story.ts";
import { ChartCluster, IMAGE } from "../support/kubernetes/chart-cluster.ts";
import { regex, wording } from "../support/wording/wording.ts";

const specWith = (parameters: object) => ({
  backups: { archive: { directory: "/backup" } },
  postgres: { parameters: { cluster: parameters } },
});
const FIRST = {
  existingSecret: "orders",
  image: IMAGE,
  pooler: { enabled: true },
  extraVolumes: [{ name: "backup", persistentVolumeClaim: { claimName: "backup" } }],
  postgres: { extraVolumeMounts: [{ name: "backup", mountPath: "/backup" }] },
  spec: specWith({ work_mem: "5MB" }),
};
/** It restarts the pods, and lets one run on a node that is cordoned. */
const TOLERANT = { ...FIRST, tolerations: [{ key: "node.kubernetes.io/unschedulable", operator: "Exists" }] };

/** Takes the pooler's port from it, for as long as /tmp/held is there. */
const HOLD_PORT = `use IO::Socket::INET; open my $held, ">", "/tmp/held"; my $port;
  until ($port = IO::Socket::INET->new(LocalPort => 6432, Listen => 1, ReuseAddr => 1)) {
    for (glob "/proc/*/comm") { open my $name, "<", $_ or next; kill "KILL", /(\\d+)/ if <$name> eq "pgbouncer\\n" }
    select undef, undef, undef, 0.01;
  }
  sleep 1 while -e "/tmp/held"`;

const uidsOf = (story: ChartCluster) => story.pods.map(({ pod }) => pod.metadata.uid).toSorted();
/** Those in the log of the hook that has failed, by the command that Helm has printed. */
async function commandsIn(story: ChartCluster, printed: string): Promise<readonly string[]> {
  const log = await story.run(/kubectl -n \w+ logs job\/[\w-]+/.exec(printed)?.[0] ?? "false");
  return log.match(/(?<=^ {2})kubectl .*/gm) ?? ["false"];
}
const untilPoolers = (story: ChartCluster, ...ordinals: readonly number[]) =>
  story.until(`the poolers' Service has the pods ${ordinals}`, async () =>
    Bun.deepEquals(
      story.service("orders-pooler").names,
      ordinals.map((ordinal) => `orders-${ordinal}`),
    ),
  );

describeStory(
  "the chart's checks",
  () => new ChartCluster(),
  (part) => {
    part("install nothing with a spec of the wrong form", async (story) => {
      await story.prepare();
      await story.run(`kubectl create secret generic orders --from-literal cluster-secret=$(openssl rand -hex 32)
        kubectl create -f - <<< '{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backup"},
          "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}'`);
      const printed = await story.refusedByHelm({ ...FIRST, spec: { durabilty: {} } });
      expect(printed).toMatch(regex`${wording("spec-is-refused")}.*durabilty`);
      expect(printed).not.toContain("PodSecurity");
      expect(await story.run("kubectl get statefulsets -o name")).toBe("");
    });

    part("fail an install whose spec PostgreSQL refuses, and pass once it is applied", async (story) => {
      await story.run("helm uninstall orders");
      const printed = await story.refusedByHelm({ ...FIRST, spec: specWith({ work_mem: "much" }) });
      expect(printed).toMatch(regex`${wording("spec-is-refused-members-go")}.*work_mem`);
      expect(await story.now()).toMatchObject({ systemIdentifier: null });
      expect(await story.helm(FIRST, "")).toMatch(
        new RegExp(
          regex`${wording("says-why", "guacamole status'")}.*${wording("helm-hook-spec-is-applied")}`,
          "s",
        ),
      );
      await untilPoolers(story, 0, 1, 2);
      expect(await story.run("kubectl get jobs,roles,serviceaccounts -o name")).not.toMatch(/hook|job/);
    });

    part("take a pod out of the poolers' Service while its pooler cannot serve", async (story) => {
      const pod = story.pod("orders-0");
      const holding = pod.exec("postgres", "perl", "-e", HOLD_PORT);
      await untilPoolers(story, 1, 2);
      const probe = `http://${pod.host.address}:8007/readiness`;
      expect(await (await fetch(probe)).text()).toContain(wording("pooler-of-this-pod-does"));
      expect((await fetch(`${probe}?pooler=ignore`)).status).toBe(200);
      await pod.exec("postgres", "rm", "/tmp/held");
      expect(await holding).toMatchObject({ exitCode: 0 });
      await untilPoolers(story, 0, 1, 2);
    });

    part("fail an upgrade whose spec is refused, and restart nothing", async (story) => {
      const pods = uidsOf(story);
      const printed = await story.refusedByHelm({ ...FIRST, spec: specWith({ work_mem: "more" }) });
      expect(printed).toMatch(regex`${wording("spec-is-refused-members-go")}.*work_mem`);
      await story.run("helm rollback orders");
      expect(uidsOf(story)).toEqual(pods);
    });

    part(
      "fail a rollout while a pod is down, and print how the same change mends that pod",
      async (story) => {
        const used = ["orders-1", "orders-2"].map((name) => story.pod(name).pod.spec.nodeName).join(" ");
        await story.run(`kubectl cordon node{1..6}; kubectl uncordon ${used}; kubectl delete pod orders-0`);
        await untilPoolers(story, 1, 2);
        await story.until("two pods are left", async () => story.pods.length === 2);
        const pods = uidsOf(story);
        await story.helm({ ...FIRST, disruptionBudget: { enabled: false } }, "");
        const printed = await story.refusedByHelm(TOLERANT);
        expect(printed).toContain(
          `${wording("restart-of-if-this-change", "orders-2")} ${wording("would-take-majority")}`,
        );
        const [byHand = "false", ...rest] = await commandsIn(story, printed);
        await story.run(byHand);
        await story.helm(TOLERANT, "");
        expect(uidsOf(story)).toEqual(pods);
        await story.run(`${rest.join("\nsleep 1\n")}\nkubectl rollout status statefulset orders`);
        expect(uidsOf(story).filter((uid) => pods.includes(uid))).toEqual([]);
        await story.run("kubectl uncordon node{1..6}");
      },
    );

    part("fail a rollback to the revision that has recover", async (story) => {
      await story.until("the archive has WAL", async () =>
        /[0-9A-F]{24}/.test((await story.pod("orders-0").exec("postgres", "ls", "/backup")).output),
      );
      await story.helm({ ...TOLERANT, recover: ["orders-0"] }, "");
      await story.run("kubectl delete pod -l app.kubernetes.io/name=guacamole --force");
      await story.helm(TOLERANT, "");
      const printed = await story.run("if helm rollback orders; then false; fi");
      expect(printed).toContain(wording("has-value-recover"));
      expect(await story.run("kubectl get statefulset orders -o jsonpath={.spec.replicas}")).toBe("3");
      await story.run((await commandsIn(story, printed)).join("\n"));
      expect(await story.run("helm status orders")).toContain("STATUS: deployed");
    });

    part(
      "form no empty cluster beside the archive after a new install, and say both ways out",
      async (story) => {
        await story.run(`helm uninstall orders; kubectl delete pod --all --force
        kubectl delete pvc data-orders-{0..2}`);
        await story.helm(FIRST, "--no-hooks");
        await story.untilLogged("orders-0", wording("place-has-data", "/backup", "0000"));
        const { output } = await story.pod("orders-0").exec("postgres", "guacamole", "status");
        expect(output.replaceAll(/\s+/g, " ")).toMatch(/recover from-backup.*guacamole form --name orders/);
        expect(await story.seenByAny()).toBeNull();
      },
    );
  },
  ChartCluster.refusal(),
);
