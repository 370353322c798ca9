/** The Helm chart against a real control plane. One writer knows only the primary's Service, from the first part to the last. */
import { expect } from "bun:test";
import { X509Certificate } from "node:crypto";
import postgres from "postgres";
import { parse } from "yaml";
import { compareWal, type EpochPosition } from "../../src/cluster/safety/timelines.ts";
import { blocksOf } from "../manual/runner/blocks.ts";
import { describeStory, LOGIN } from "../support/cluster-story.ts";
import { DOCUMENTS } from "../support/documents.ts";
import { ChartCluster, IMAGE, NAMESPACE } from "../support/kubernetes/chart-cluster.ts";
import type { PlayedService } from "../support/kubernetes/played-service.ts";
import { regex, wording } from "../support/wording/wording.ts";

const PAGES = ["docs/guide/kubernetes.md", "docs/reference/kubernetes.md"];
const BLOCKS = DOCUMENTS.filter(({ path }) => PAGES.includes(path)).flatMap(blocksOf);
const block = (name: string) =>
  BLOCKS.find(({ mark }) => mark.kind === "run" && mark.name === name)?.text ?? "false";

const VALUES = parse(block("values"));
const declared = {
  roles: { ...VALUES.spec.declared.roles, ledger: { login: true } },
  databases: { ...VALUES.spec.declared.databases, ledger: { owner: "ledger" } },
};
const specWith = (parameters: object) => ({ declared, postgres: { parameters: { cluster: parameters } } });
const FIRST = { ...VALUES, spec: specWith({ work_mem: "5MB" }) };
const LATER = { ...FIRST, image: { ...IMAGE, tag: "second" }, pooler: { enabled: true } };

async function guacamole(story: ChartCluster, ...args: readonly string[]): Promise<string> {
  const { raft } = await story.now();
  const { exitCode, output } = await story.pod(raft.leader ?? "").exec("postgres", "guacamole", ...args);
  if (exitCode !== 0) throw new Error(`guacamole ${args.join(" ")}: ${output}`);
  return output;
}

/** Oldest first. */
async function changesOfPrimary(story: ChartCluster): Promise<readonly { kind: string; from: string }[]> {
  return JSON.parse(await guacamole(story, "history", "list", "--output=json")).toReversed();
}

async function query(service: PlayedService, text: string, password = LOGIN.password): Promise<unknown> {
  const sql = postgres({ ...LOGIN, password, host: "127.0.0.1", port: service.port, ssl: "require", max: 1 });
  try {
    return (await sql.unsafe(text).values())[0]?.[0];
  } finally {
    await sql.end();
  }
}

/** The pods are ready, the Services name them by role, nothing is wrong, and no row is lost. @returns the primary. */
async function settle(story: ChartCluster, size = 3): Promise<string> {
  let primary = "";
  await story.until(`${size} members are whole, and in their Services`, async () => {
    const { reign, members, warnings } = await story.untilWhole();
    primary = reign?.primary ?? "";
    const standbys = members.map(({ name }) => name).filter((name) => name !== primary);
    const named = [story.service("orders-primary").names, story.service("orders-standbys").names];
    const ready = await story.run(
      "kubectl get statefulset orders -o jsonpath='{.status.readyReplicas} {.status.replicas}'",
    );
    const isCalm = warnings.length === 0 && story.pods.every(({ isEnding }) => !isEnding);
    return (
      isCalm &&
      ready === `${size} ${size}` &&
      members.length === size &&
      Bun.deepEquals(named, [[primary], standbys.toSorted()])
    );
  });
  await story.untilWritesGoOn();
  await story.expectNothingLost();
  return primary;
}

const untilWarned = async (story: ChartCluster, code: string, words: string) => {
  const find = ({ warnings }: Awaited<ReturnType<ChartCluster["now"]>>) =>
    warnings.find((each) => each.code === code && each.text.includes(words));
  return find(await story.seen(`status warns: ${words}`, (seen) => find(seen) !== undefined));
};

const commandIn = (advice = "") => /'(kubectl [^']*)'/.exec(advice)?.[1] ?? "false";

/** By the manual's recipe. The first of the pods becomes primary. */
async function recover(story: ChartCluster, first: string, ...others: readonly string[]): Promise<void> {
  const [stop = "", dryRun = "", force = "", ...rest] = block("recover")
    .replaceAll("orders-0", first)
    .split("\n");
  story.writeValues(JSON.stringify(LATER));
  await story.run(stop.replace(first, [first, ...others].join()));
  const ends: EpochPosition[] = [];
  for (const pod of [first, ...others])
    ends.push(
      JSON.parse(await story.run(`kubectl exec ${pod}-recover -- guacamole recover inspect -o json`)).wal,
    );
  expect(ends[0]?.lsn).toBeGreaterThan(0);
  expect(ends.toSorted(compareWal).at(-1)).toEqual(ends[0]);
  // With more words after it, the data was not looked at.
  expect(await story.run(dryRun)).toContain(`${wording("postgresql-of-as-primary", first)}. `);
  await story.run(force);
  for (const other of others)
    await story.run(`kubectl exec ${other}-recover -- mv /var/lib/postgresql/guacamole/member{,-old}`);
  await story.run(rest.join("\n"));
}

const uidsOf = (story: ChartCluster) => story.pods.map(({ pod }) => pod.metadata.uid);

describeStory(
  "the Helm chart",
  () => new ChartCluster(),
  (part) => {
    part("gives three members with the spec, on three nodes, under the profile restricted", async (story) => {
      await story.prepare();
      story.writeValues(block("values"));
      expect(await story.run(block("install"), "a password of app")).not.toContain("Warning");
      await story.helm(FIRST);
      await story.until("the ledger's role is declared", async () =>
        (await guacamole(story, "spec", "export")).includes("ledger"),
      );
      expect(new Set(story.pods.map(({ pod }) => pod.spec.nodeName)).size).toBe(3);
      const set = `echo ${LOGIN.password} | guacamole role password ledger --stdin`;
      expect(await story.pod("orders-0").exec("postgres", "sh", "-c", set)).toMatchObject({ exitCode: 0 });
      const service = {
        name: "orders-primary",
        host: "127.0.0.1",
        port: story.service("orders-primary").port,
      };
      await story.writeTo([service]);
      await settle(story);
      expect(await query(story.service("orders-primary"), "SHOW work_mem")).toBe("5MB");
      expect(await query(story.service("orders-standbys"), "SELECT pg_is_in_recovery()")).toBe(true);
      const shown = await story.run(
        `openssl s_client -starttls postgres -connect 127.0.0.1:${story.service("orders-primary").port} </dev/null | openssl x509`,
      );
      const certificate = new X509Certificate(shown.slice(shown.indexOf("-----BEGIN")));
      expect(certificate.checkHost(`orders-primary.${NAMESPACE}.svc`)).toBeDefined();
    });

    part("lets members read and write three objects, and gives PostgreSQL no token", async (story) => {
      const may = async (what: string) =>
        (await story.api.shell(`kubectl auth can-i ${what} --as system:serviceaccount:${NAMESPACE}:orders`))
          .exitCode === 0;
      expect(await may("update endpointslices/orders-primary")).toBe(true);
      for (const what of ["create endpointslices", "list endpointslices", "get secrets/orders", "patch pods"])
        expect([what, await may(what)]).toEqual([what, false]);
      expect(
        await story.pod("orders-0").exec("postgres", "test", "-e", "/var/run/secrets/kubernetes.io"),
      ).toMatchObject({ exitCode: 1 });
    });

    part("passes doctor in the member's container, and names that container in the other", async (story) => {
      const doctor = (container: string) => story.pod("orders-0").exec(container, "guacamole", "doctor");
      expect(await doctor("member")).toEqual({
        exitCode: 0,
        output: expect.stringContaining(wording("its-supervisor-listens")),
      });
      expect((await doctor("postgres")).output).toContain(wording("container-member"));
    });

    part("gives metrics for the token and the CA that the manual puts into a Secret", async (story) => {
      await story.run(block("metrics"));
      const { data } = JSON.parse(await story.run("kubectl get secret orders-metrics -o json"));
      const response = await fetch(`https://${story.pod("orders-1").host.address}:8008/metrics`, {
        headers: { authorization: `Bearer ${atob(data.token)}` },
        tls: {
          ca: atob(data["ca.crt"]),
          serverName: `orders-1.orders-members.${NAMESPACE}.svc.cluster.local`,
        },
      });
      expect(await response.text()).toContain("# TYPE guacamole_");
    });

    part("leads the writer through a killed pod", async (story) => {
      const lost = await settle(story);
      await story.pod(lost).kill();
      await story.until("the Service has another pod", async () =>
        story.service("orders-primary").names.some((name) => name !== lost),
      );
      await story.untilWritesGoOn();
      await story.run(`kubectl delete pod ${lost} --force`);
      expect(await settle(story)).not.toBe(lost);
    });

    part(
      "hands over when the primary's node is drained, and lets no second pod go meanwhile",
      async (story) => {
        const primary = await settle(story);
        const before = await changesOfPrimary(story);
        const node = story.pod(primary).pod.spec.nodeName;
        const other = story.pods.find(({ pod }) => pod.metadata.name !== primary)?.pod.spec.nodeName;
        await story.run(`kubectl cordon node{1..6}; kubectl drain ${node} --delete-emptydir-data`);
        expect(
          (await story.api.shell(`kubectl drain ${other} --delete-emptydir-data --timeout 2s`)).output,
        ).toContain("disruption budget");
        await story.run("kubectl uncordon node{1..6}");
        await settle(story);
        expect((await changesOfPrimary(story)).slice(before.length)).toMatchObject([
          { kind: "switchover", from: primary },
        ]);
      },
    );

    part("is upgraded with one switchover at most for each pod, and gets poolers", async (story) => {
      const [before, pods] = [await changesOfPrimary(story), uidsOf(story)];
      for (const kind of ["sidecar", "postgres"])
        story.images.podman(
          "tag",
          ...[IMAGE.tag, "second"].map((tag) => `${IMAGE.repository}:${tag}-${kind}`),
        );
      await story.helm(LATER);
      await story.run("kubectl rollout status statefulset orders");
      await settle(story);
      expect(uidsOf(story).filter((uid) => pods.includes(uid))).toEqual([]);
      const changes = (await changesOfPrimary(story)).slice(before.length);
      expect(changes).not.toBeEmpty();
      expect(changes.filter(({ kind }) => kind !== "switchover").map((each) => JSON.stringify(each))).toEqual(
        [],
      );
      expect(new Set(changes.map(({ from }) => from)).size).toBe(changes.length);
      const pooler = story.service("orders-pooler");
      await story.until("the poolers' Service has all pods", async () => pooler.names.length === 3);
      for (const _ of pooler.names) expect(await query(pooler, "SELECT pg_is_in_recovery()")).toBe(false);
      expect(await guacamole(story, "pooler", "show")).toStartWith(wording("pooling-mode", "session"));
    });

    part("applies a changed spec without a restart, and says why one is refused", async (story) => {
      const pods = uidsOf(story);
      const untilWorkMem = (value: string) =>
        story.until(
          `work_mem is ${value}`,
          async () => (await query(story.service("orders-primary"), "SHOW work_mem")) === value,
        );
      await story.helm({ ...LATER, spec: specWith({ work_mem: "much" }) }, "--no-hooks");
      expect(
        (await untilWarned(story, "kubernetes-not-kept", wording("chart-spec-is-refused")))?.text,
      ).toContain("work_mem");
      await guacamole(story, "config", "set", "archive_timeout=7min");
      await story.helm({ ...LATER, spec: specWith({ work_mem: "6MB" }) });
      await untilWorkMem("6MB");
      expect(await query(story.service("orders-primary"), "SHOW archive_timeout")).toBe("7min");
      const untilDurability = (mode: string) =>
        story.until(`durability is ${mode}`, async () =>
          (await guacamole(story, "spec", "export")).includes(`mode: ${mode}`),
        );
      const durability = { mode: "async", maxLagBytes: 1_048_576 };
      await story.helm({ ...LATER, spec: { ...specWith({ work_mem: "6MB" }), durability } });
      await untilDurability("async");
      await story.run("helm rollback orders");
      await untilDurability("quorum");
      await story.until("that is noted", async () => (await story.now()).warnings.length === 0);
      await guacamole(story, "config", "set", "work_mem=7MB");
      await settle(story);
      expect(uidsOf(story)).toEqual(pods);
    });

    part(
      "writes a slice again that somebody has emptied, and leaves one of another cluster",
      async (story) => {
        const patch = (change: object) =>
          story.run(`kubectl patch endpointslice orders-primary --type merge -p '${JSON.stringify(change)}'`);
        await patch({ endpoints: [] });
        await story.until("it is written", async () =>
          (await story.run("kubectl get endpointslice orders-primary -o jsonpath={.endpoints}")).includes(
            "orders-",
          ),
        );
        await patch({
          metadata: { annotations: { "guacamole/cluster": "other", "guacamole/writer": "other-0" } },
        });
        const warning = await untilWarned(
          story,
          "kubernetes-not-kept",
          wording("it-belongs-to-another-cluster"),
        );
        await story.run(commandIn(warning?.hint));
        await settle(story);
      },
    );

    part("fails over while Kubernetes' API is away, says so, and loses nothing", async (story) => {
      const primary = await settle(story);
      story.api.freezeApi(true);
      await untilWarned(story, "kubernetes-not-kept", wording("would-not-follow", "orders-primary"));
      await story.untilWritesGoOn();
      await story.pod(primary).crash("postgres");
      await untilWarned(story, "service-astray", wording("no-answer-within"));
      // The former primary returns as a standby while the Service still names it. The writer must not stay there.
      await story.untilWhole();
      expect(await query(story.service("orders-primary"), "SELECT pg_is_in_recovery()")).toBe(true);
      story.api.freezeApi(false);
      expect(await settle(story)).not.toBe(primary);
      // The leader has read the chart's spec again by now, and has left this later change alone.
      expect(await query(story.service("orders-primary"), "SHOW work_mem")).toBe("7MB");
    });

    part("replaces a lost volume by itself", async (story) => {
      const primary = await settle(story);
      await story.pod(primary).kill();
      await story.run(
        `kubectl delete pvc data-${primary} --wait=false; kubectl delete pod ${primary} --force`,
      );
      await settle(story);
    });

    part("is recovered from a standby's volume when the two others are lost", async (story) => {
      const primary = await settle(story);
      const [survivor = "", standby = ""] = story.service("orders-standbys").names;
      // From here on, each acknowledged row is on the survivor.
      await story.pod(standby).kill();
      await story.untilWritesGoOn();
      await story.pod(primary).kill();
      await story.run(
        `kubectl delete pvc data-${primary} data-${standby} --wait=false; kubectl delete pod ${primary} ${standby} --force`,
      );
      await story.untilLogged(primary, wording("knows-no-leader", survivor));
      await recover(story, survivor);
      expect(await settle(story)).toBe(survivor);
    });

    part("grows to five, and shrinks to three while the primary is one that goes", async (story) => {
      const pods = uidsOf(story);
      await story.helm({ ...LATER, members: 5 });
      await settle(story, 5);
      await guacamole(story, "switchover", "--to", "orders-4");
      const before = await changesOfPrimary(story);
      await story.helm(LATER);
      await settle(story);
      expect((await changesOfPrimary(story)).slice(before.length)).toMatchObject([
        { kind: "switchover", from: "orders-4" },
      ]);
      expect(uidsOf(story)).toEqual(pods);
    });

    part(
      "grows again by the printed command, where a pod has the volume of a removed member",
      async (story) => {
        await story.helm({ ...LATER, members: 4 }, "");
        const warning = await untilWarned(story, "kubernetes-not-kept", wording("chart-asks", "orders-3"));
        await story.run(commandIn(warning?.hint));
        await settle(story, 4);
      },
    );

    part("comes back with its data after helm uninstall, and never had an older epoch", async (story) => {
      await story.run("helm uninstall orders --wait");
      await story.until("no pod runs", async () => story.pods.length === 0);
      await story.helm({ ...LATER, members: 4 });
      await settle(story, 4);
      const { epochs } = story.service("orders-primary");
      expect(epochs).toEqual(epochs.toSorted((one, other) => one - other));
    });

    part("starts no copy of its volumes in another namespace, until that is recovered", async (story) => {
      const primary = await settle(story, 4);
      const first = primary === "orders-0" ? "orders-1" : "orders-0";
      await guacamole(story, "switchover", "--to", first);
      await settle(story, 4);
      const copied = [first, "orders-2"].map((name) => story.pod(name));
      const secret = await story.run("kubectl get secret orders -o jsonpath={.data.cluster-secret}");
      await story.enterNew("copy");
      await story.run(`kubectl create secret generic orders --from-literal cluster-secret=${atob(secret)}`);
      await story.until(
        "the writer has left",
        async () => story.service("orders-primary").names.length === 0,
      );
      // The primary last, or the standby would get WAL of its successor.
      for (const pod of copied.toReversed()) await pod.kill();
      for (const each of copied) await story.restoreVolume(each.pod.metadata.name, each.placeOf("data"));
      // Their originals are down, so the rest of that cluster would take the copies for them.
      await story.helm(LATER, "--no-hooks");
      for (const name of [first, "orders-2"]) {
        await story.untilLogged(name, wording("belongs-to-member-in-namespace", NAMESPACE));
        expect(
          (await story.pod(name).exec("postgres", "sh", "-c", "grep -lx postgres /proc/*/comm")).output,
        ).toBe("");
      }
      await story.run(
        `kubectl -n ${NAMESPACE} delete statefulset orders; kubectl -n ${NAMESPACE} delete pod --all --force`,
      );
      await recover(story, first, "orders-2");
      expect(await settle(story)).toBe(first);
    });

    part("forms no empty cluster behind its Services, until the printed command is run", async (story) => {
      await story.ledger.stop();
      // The recovery's last line has removed that mark, and the leader writes it again at its next look.
      await story.until("the Service is marked as this cluster's", async () =>
        (await story.run("kubectl get endpointslice orders-primary -o json")).includes('"guacamole/cluster"'),
      );
      for (const pod of story.pods) await pod.kill();
      await story.run("kubectl delete pvc --all --wait=false; kubectl delete pod --all --force");
      await story.run(commandIn(await story.untilLogged("orders-0", wording("has-had-cluster"))));
      await story.untilWhole();
    });
  },
  ChartCluster.refusal(),
);

describeStory(
  "the chart's spec at the first start",
  () => new ChartCluster(),
  (part) => {
    const valuesWith = (parameters: object) => ({
      ...VALUES,
      specSecret: "passwords",
      followSpecSecret: true,
      storage: { size: "50Gi", wal: { size: "5Gi" } },
      spec: {
        initialize: { locale: "C", encoding: "LATIN1" },
        declared: {
          ...declared,
          roles: { ...declared.roles, ledger: { login: true, password: { file: "ledger" } } },
        },
        sites: { orders: { postgres: { parameters: { cluster: parameters } } } },
      },
    });

    part(
      "makes no data while it is wrong, and is in force without a restart once it is mended",
      async (story) => {
        await story.prepare();
        await story.run(`kubectl create secret generic orders --from-literal cluster-secret=$(openssl rand -hex 32)
        kubectl create secret generic passwords --from-literal ledger=${LOGIN.password}`);
        expect(await story.refusedByHelm(valuesWith({ wal_level: "most" }))).toMatch(
          regex`${wording("spec-is-refused-members-go")}.*wal_level`,
        );
        expect(
          await story.untilLogged("orders-0", wording("spec-line-number", wording("read-plan-chart-spec"))),
        ).toContain("wal_level");
        expect(await story.now()).toMatchObject({ systemIdentifier: null });
        await story.helm(valuesWith({ wal_level: "logical" }));
        const primary = story.service("orders-primary");
        await story.until("the role logs in with the Secret's password", () =>
          query(primary, "SELECT true").then(Boolean, () => false),
        );
        expect(await query(primary, "SELECT current_setting('wal_level') || getdatabaseencoding()")).toBe(
          "logicalLATIN1",
        );
        await story.until("the leader has noted the spec as applied", async () =>
          (await story.run("kubectl get secret orders-wanted -o json")).includes("guacamole/applied"),
        );
        expect((await story.pod("orders-0").exec("member", "guacamole", "doctor")).output).toContain(
          wording("spec-file-for", wording("chart-spec"), "orders"),
        );
      },
    );

    part("keeps each pod's WAL on its own volume", async (story) => {
      await story.untilWhole();
      for (const name of ["orders-0", "orders-1", "orders-2"]) {
        const { output } = await story
          .pod(name)
          .exec("postgres", "readlink", "/var/lib/postgresql/guacamole/data/pg_wal");
        expect(output).toStartWith("/var/lib/postgresql/wal/");
      }
    });

    part("sets a password that changes in the Secret, and records it in no annotation", async (story) => {
      const logsIn = (password: string) =>
        query(story.service("orders-primary"), "SELECT true", password).then(Boolean, () => false);
      await story.run(`kubectl patch secret passwords -p '{"stringData": {"ledger": "rotated password"}}'`);
      await story.until("the new password works", () => logsIn("rotated password"));
      expect(await logsIn(LOGIN.password)).toBe(false);
      const { data, metadata } = JSON.parse(await story.run("kubectl get secret orders-wanted -o json"));
      expect(JSON.stringify(metadata)).not.toContain(JSON.parse(atob(data["seen-keys"])).ledger);
      const user = ["-U", LOGIN.username, "-d", LOGIN.database, "-Atc", "SELECT pg_is_in_recovery()"];
      for (const name of ["orders-0", "orders-1", "orders-2"])
        expect(
          await story
            .pod(name)
            .exec("postgres", "env", "PGPASSWORD=rotated password", "guacamole", "psql", ...user),
        ).toEqual({ exitCode: 0, output: "f\n" });
    });
  },
  ChartCluster.refusal(),
);
