/** One pod of the chart under a real kubelet and containerd. `kubelet-cluster.test.ts` has three. */
import { expect } from "bun:test";
import { parseAllDocuments } from "yaml";
import { describeStory } from "../support/cluster-story.ts";
import { containersOf, KubeletCluster, POSTGRES_IMAGE, volumeOf } from "../support/guest/kubelet-cluster.ts";
import { CHART, programPath } from "../support/kubernetes/programs.ts";

const POD = "orders-0";
/** Some three times what it takes. */
const PROCESSOR_MINUTES = 30;

/** The chart allows no fewer than three members. All else is as it renders it. */
function renderForOne(): readonly object[] {
  const values = ["--set=existingSecret=orders", "--set=pooler.enabled=true"];
  const helm = [programPath("helm"), "template", "orders", CHART, "--namespace=shop", "--no-hooks"];
  const rendered = Bun.spawnSync([...helm, ...values]);
  if (!rendered.success) throw new Error(`helm: ${rendered.stderr}`);
  const objects = parseAllDocuments(rendered.stdout.toString()).map((each) => each.toJS());
  const { spec } = objects.find(({ kind }) => kind === "StatefulSet");
  spec.replicas = 1;
  for (const variable of spec.template.spec.initContainers[0].env) {
    if (variable.name === "GUACAMOLE_CLUSTER_SIZE") variable.value = "1";
    if (variable.name === "GUACAMOLE_CLUSTER_MEMBERS") variable.value = variable.value.split(",")[0];
  }
  return objects;
}

const inPod = (container: string, command: string) => `kubectl exec ${POD} -c ${container} -- ${command}`;
const sql = (story: KubeletCluster, text: string) =>
  story.run(inPod("postgres", `psql -XAtq -v ON_ERROR_STOP=1 -c "${text}"`));
const untilReady = (story: KubeletCluster) =>
  story.run(
    `kubectl wait --for=create pod/${POD}; kubectl wait --for=condition=Ready pod/${POD} --timeout=5m`,
  );
const restartsOf = async (story: KubeletCluster) =>
  containersOf(await story.pod(POD)).map(({ name, restartCount }) => [name, restartCount]);

describeStory(
  "a pod of the chart under a real kubelet",
  () => new KubeletCluster(PROCESSOR_MINUTES),
  (part) => {
    part("is ready once PostgreSQL takes writes, and is found by its Services' names", async (story) => {
      await story.prepare(POD);
      await story.create(renderForOne());
      await untilReady(story);
      await sql(story, "CREATE TABLE kept AS SELECT 42 AS answer; CREATE ROLE app LOGIN PASSWORD 'of-app'");
      expect(await story.events("Unhealthy")).toMatch(/Readiness probe failed: .* 503/);
      expect(await restartsOf(story)).toEqual([
        ["member", 0],
        ["postgres", 0],
      ]);
      await story.run(inPod("postgres", "sh -c 'guacamole certificates ca >/tmp/ca.crt'"));
      for (const service of ["orders-primary", "orders-pooler"]) {
        const login = "user=app password=of-app dbname=postgres sslmode=verify-full sslrootcert=/tmp/ca.crt";
        await story.untilWorks(inPod("postgres", `psql -X 'host=${service} ${login}' -c 'SELECT 1'`));
      }
    });

    part("runs without root, capabilities or a root that it can write, under seccomp", async (story) => {
      const look = `sh -c 'cat /proc/1/status /proc/1/mounts; stat -c "volume: %g" /var/lib/postgresql/guacamole'`;
      for (const container of ["member", "postgres"]) {
        const seen = await story.run(inPod(container, look));
        for (const line of ["Uid:\t999\t999", "CapBnd:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"])
          expect(seen).toContain(line);
        expect(seen).toContain("overlay / overlay ro,");
        expect(seen).toContain("volume: 999");
        expect(seen.includes("kubernetes.io/serviceaccount")).toBe(container === "member");
        expect(/ \/dev\/shm tmpfs \S*size=1048576k/.test(seen)).toBe(container === "postgres");
      }
    });

    part("has the lines of PostgreSQL and of the pooler in its container's log", async (story) => {
      await sql(story, "DO 'BEGIN RAISE LOG ''said by %'', ''PostgreSQL''; END'");
      await story.untilWorks(`kubectl logs ${POD} -c postgres | grep 'said by PostgreSQL'`);
      const log = await story.run(`kubectl logs ${POD} -c postgres`);
      const lines = log.split("\n").map((line) => JSON.parse(line));
      expect(lines).toContainEqual(
        expect.objectContaining({
          source: "postgresql",
          text: expect.stringContaining("said by PostgreSQL"),
        }),
      );
      expect(lines).toContainEqual(expect.objectContaining({ source: "pooler" }));
    });

    part("gets a new member for a frozen one, while PostgreSQL keeps its sessions", async (story) => {
      const restarts = "{.status.initContainerStatuses[0].restartCount}";
      const session = await story.run(`{
          echo "SELECT 'before', pg_backend_pid();"
          until grep -qs before session; do sleep 1; done
          kill -STOP "$(pgrep -f '^/usr/local/bin/guacamole run$')"
          kubectl wait pod/${POD} --for=jsonpath='${restarts}'=1 --timeout=5m >/dev/null
          kubectl wait pod/${POD} --for=condition=Ready --timeout=1m >/dev/null
          echo "INSERT INTO kept VALUES (43) RETURNING 'after', pg_backend_pid();"
        } | kubectl exec -i ${POD} -c postgres -- psql -XAtq -v ON_ERROR_STOP=1 >session
        cat session`);
      expect(session).toMatch(/^before\|(\d+)\nafter\|\1$/);
      expect(await story.events("Killing")).toContain("member failed liveness probe");
      expect(await restartsOf(story)).toEqual([
        ["member", 1],
        ["postgres", 0],
      ]);
    });

    part("ends by its preStop, and leaves data that was shut down cleanly", async (story) => {
      const pod = await story.pod(POD);
      await story.run("kubectl scale statefulset orders --replicas 0");
      const last = await story.untilGone(pod);
      expect(containersOf(last).map(({ state }) => state.terminated?.exitCode)).toEqual([0, 0]);
      expect(await story.events("FailedPreStopHook")).toBe("");
      expect(await story.run(`cat ${story.logFiles(pod, "postgres")}`)).toMatch(
        /supervisor\.end\.begun.*database system is shut down/s,
      );
      const mount = `type=bind,src=${volumeOf(POD)},dst=/volume,options=rbind:ro`;
      const control =
        await story.run(`ctr --namespace k8s.io run --rm --mount ${mount} ${POSTGRES_IMAGE} control \\
        sh -c '/usr/lib/postgresql/*/bin/pg_controldata /volume/data'`);
      expect(control).toMatch(/^Database cluster state: +shut down$/m);
    });

    part("comes back on its volume, whose modes the kubelet has left alone", async (story) => {
      await story.run("kubectl scale statefulset orders --replicas 1");
      await untilReady(story);
      expect(await sql(story, "INSERT INTO kept VALUES (44); SELECT sum(answer) FROM kept")).toBe("129");
    });
  },
  KubeletCluster.refusal(),
);
