/** The Helm chart as Helm renders it. `test/packages/kubernetes.test.ts` runs it. */
import { describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse, parseAllDocuments } from "yaml";
import { CHART_SECRETS_DIRECTORY } from "../../../src/agent/kubernetes/chart-secret.ts";
import { parseMemberConfig } from "../../../src/config/config.ts";
import { readChartSpec } from "../../../src/host/members/read-plan.ts";
import { buildChart } from "../../../src/packaging/make-archives.ts";
import { run } from "../../../src/packaging/package-tree.ts";
import { Page } from "../../manual/runner/page.ts";
import { CHART, programPath, whyNoKubernetes } from "../../support/kubernetes/programs.ts";
import { ROOT } from "../../support/source-tree.ts";
import { wording } from "../../support/wording/wording.ts";

const read = (path: string) => readFileSync(join(ROOT, path), "utf8");

function render(values: object, name = "orders", ...options: readonly string[]) {
  const stdin = Buffer.from(JSON.stringify({ existingSecret: "orders", ...values }));
  const done = Bun.spawnSync([programPath("helm"), "template", name, CHART, "--values=-", ...options], {
    stdin,
  });
  const objects = parseAllDocuments(done.stdout.toString()).map((each) => each.toJSON());
  const hooks = objects.filter((each) => each?.metadata.annotations?.["helm.sh/hook"] !== undefined);
  const find = (kind: string) => objects.find((each) => each.kind === kind);
  return { find, hooks, error: done.stderr.toString() };
}

test("the chart and compose.yaml name the images of this version", () => {
  const { version } = JSON.parse(read("package.json"));
  expect(parse(read("src/packaging/helm/guacamole/Chart.yaml"))).toMatchObject({
    version,
    appVersion: version,
  });
  const images = read("src/packaging/containers/compose.yaml").match(/(?<=:-guacamole:)[^}]*/g);
  expect(new Set(images)).toEqual(new Set([version]));
});

describe.skipIf(whyNoKubernetes() !== null)(`the chart (${whyNoKubernetes() ?? "by Helm"})`, () => {
  test("renders the same pods each time, whatever the spec and the number of members are", () => {
    const podOf = (values: object) => render(values).find("StatefulSet").spec.template;
    expect(podOf({ members: 5, spec: { timing: {} } })).toEqual(podOf({}));
  });

  test.each([
    [{ existingSecret: "" }, "kubectl -n default create secret generic orders"],
    [{ members: 2 }, "/members"],
    [{ followSpecSecret: true }, "needs specSecret"],
    [{ replicas: 5 }, "replicas"],
    [{ recover: ["m1"] }, "such as orders-0"],
    [{ spec: { initialize: { tune: "oltp" } } }, "postgres.resources.limits.memory"],
    [{ spec: "initialize: { tune: oltp }\n" }, "postgres.resources.limits.memory"],
  ])("refuses %j", (values, words) => {
    expect(render(values).error).toContain(words);
  });

  test("is published as an archive that Helm renders, with the release's version and images", () => {
    const output = mkdtempSync(join(tmpdir(), "guacamole-chart-"));
    try {
      buildChart("1.2.3~4.gabc", output, "registry.example:5000/a/b");
      const helm = (...args: readonly string[]) =>
        run([programPath("helm"), ...args, join(output, "helm-guacamole-1.2.3-4.gabc.tgz")]);
      expect(parse(helm("show", "chart"))).toMatchObject({ version: "1.2.3-4.gabc" });
      const rendered = helm("template", "--set=existingSecret=orders", "orders");
      expect(rendered).toContain("kind: StatefulSet");
      expect(new Set(rendered.match(/(?<=image: ).*/g))).toEqual(
        new Set(["sidecar", "postgres"].map((kind) => `"registry.example:5000/a/b:1.2.3-4.gabc-${kind}"`)),
      );
    } finally {
      rmSync(output, { recursive: true });
    }
  });

  test("takes the guide's values with backups, and finds each file in a Secret that the guide creates", async () => {
    const page = new Page("docs/guide/kubernetes.md");
    const block = (name: string) => parse(page.text(name));
    const values = block("backup-values");
    expect(values).toMatchObject(block("values"));
    const { find, error } = render(values);
    expect(error).toBe("");
    const { initContainers, containers, volumes } = find("StatefulSet").spec.template.spec;
    const [member, server] = [initContainers[0], containers[0]];

    const fileIn = (container: typeof member, directory: string): string => {
      const mount = container.volumeMounts.find(
        (each: { mountPath: string }) => each.mountPath === directory,
      );
      const { secret } = volumes.find(({ name }: { name: string }) => name === mount.name);
      const create = `kubectl create secret generic ${secret.secretName} --from-file `;
      return join(directory, page.code(create).slice(create.length));
    };
    expect(fileIn(server, "/etc/pgbackrest")).toBe("/etc/pgbackrest/pgbackrest.conf");

    const publicKey = `gcm_backup_public.${"a".repeat(64)}`;
    const asked: string[] = [];
    const spec = await readChartSpec(atob(find("Secret").data["spec.yaml"]), "orders", (key) => {
      asked.push(join(CHART_SECRETS_DIRECTORY, key));
      return Buffer.from(`${publicKey}\n`);
    });
    expect(JSON.stringify(spec)).toContain(`"publicKeys":["${publicKey}"]`);
    expect(asked).toEqual([fileIn(member, CHART_SECRETS_DIRECTORY)]);

    const environment = {
      ...Object.fromEntries(
        member.env.map(({ name, value = "" }: Record<string, string>) => [
          name,
          value.replace("$(GUACAMOLE_NAME)", "orders-0"),
        ]),
      ),
      GUACAMOLE_NAME: "orders-0",
      GUACAMOLE_CLUSTER_SECRET: "s".repeat(64),
      GUACAMOLE_KUBERNETES_POD_IP: "10.1.2.3",
      GUACAMOLE_POSTGRES_DATA_DIR: "/var/lib/postgresql/guacamole/data",
      KUBERNETES_SERVICE_HOST: "10.96.0.1",
    };
    expect(parseMemberConfig("", environment, { hostName: "pod", firstAddress: null })).toMatchObject({
      value: {
        warnings: [],
        postgres: { backupTool: { kind: "pgbackrest", stanza: values.spec.backups.archive.stanza } },
      },
    });
  });

  test("tunes a container that has a memory limit", () => {
    const postgres = { resources: { limits: { memory: "2Gi" } } };
    expect(render({ postgres, spec: { initialize: { tune: "oltp" } } }).error).toBe("");
  });

  test("refuses a name that no Service can have", () => {
    expect(render({}, "1.orders").error).toContain("a letter first");
  });

  test("passes a spec that is text as it is", () => {
    const spec = "postgres:\n  parameters: { cluster: { jit: off } } # {{ x }}\n";
    expect(atob(render({ spec }).find("Secret").data["spec.yaml"])).toBe(spec);
  });

  test("mounts the Secret of the spec's references, for the member alone", () => {
    const podOf = (values: object) => render(values).find("StatefulSet").spec.template.spec;
    const { initContainers, containers, volumes } = podOf({ specSecret: "passwords" });
    const name = "spec-secrets";
    expect(volumes).toContainEqual({
      name,
      secret: { secretName: "passwords", optional: true, defaultMode: 0o440 },
    });
    expect(initContainers[0].volumeMounts).toContainEqual({
      name,
      mountPath: CHART_SECRETS_DIRECTORY,
      readOnly: true,
    });
    expect(JSON.stringify([containers, podOf({})])).not.toContain(name);
  });

  test("follows that Secret without other pods, and may read only that one", () => {
    const [plain, following] = [{}, { followSpecSecret: true }].map((more) =>
      render({ specSecret: "passwords", ...more }),
    );
    const rulesOf = (chart = plain) => chart?.find("Role").rules;
    const rule = { apiGroups: [""], resources: ["secrets"], resourceNames: ["passwords"], verbs: ["get"] };
    expect(following?.find("StatefulSet")).toEqual(plain?.find("StatefulSet"));
    expect(rulesOf(following)).toEqual([...rulesOf(), rule]);
  });

  test("asks for OpenShift's right only there", () => {
    const resourcesOf = (...options: string[]) =>
      render({}, "orders", ...options)
        .find("Role")
        .rules.flatMap((rule: { resources: string[] }) => rule.resources);
    expect(resourcesOf("--api-versions=security.openshift.io/v1")).toContain("endpointslices/restricted");
    expect(resourcesOf()).not.toContain("endpointslices/restricted");
  });

  test("gives the WAL a volume that the member, PostgreSQL and a recovery see at one path", () => {
    const { find } = render({ storage: { wal: { size: "5Gi", className: "fast" } }, recover: ["orders-0"] });
    const { template, volumeClaimTemplates } = find("StatefulSet").spec;
    const [member, server, recovery] = [
      ...template.spec.initContainers,
      ...template.spec.containers,
      ...find("Pod").spec.containers,
    ];
    const mount = { name: "wal", mountPath: "/var/lib/postgresql/wal" };
    for (const { volumeMounts } of [member, server, recovery]) expect(volumeMounts).toContainEqual(mount);
    expect(member.env).toContainEqual({ name: "GUACAMOLE_POSTGRES_WAL_DISK", value: mount.mountPath });
    expect(volumeClaimTemplates[1]).toMatchObject({
      metadata: { name: "wal" },
      spec: { storageClassName: "fast" },
    });
    expect(find("Pod").spec.volumes).toContainEqual({
      name: "wal",
      persistentVolumeClaim: { claimName: "wal-orders-0" },
    });
    expect(render({}).find("StatefulSet").spec.volumeClaimTemplates).toHaveLength(1);
  });

  test("passes the blocks of sites so that the release finds its own", async () => {
    const west = { follow: { site: "east", hosts: ["east-0.example"], secret: { file: "link" } } };
    const { data } = render({ spec: { sites: { east: {}, west: { follow: west.follow } } } }, "west").find(
      "Secret",
    );
    expect(await readChartSpec(atob(data["spec.yaml"]), "west")).toMatchObject({
      value: { follow: { site: "east", hosts: ["east-0.example:8008"] } },
    });
  });

  test.each(["IPv4", "IPv6"])(
    "gives the member a valid configuration, with %s and the longest name",
    (ipFamily) => {
      const name = "o".repeat(37);
      const { env } = render({ service: { ipFamily }, pooler: { enabled: true } }, name).find("StatefulSet")
        .spec.template.spec.initContainers[0];
      const given = {
        ...Object.fromEntries(
          env.map(({ name: key, value = "" }: Record<string, string>) => [
            key,
            value.replace("$(GUACAMOLE_NAME)", `${name}-98`),
          ]),
        ),
        GUACAMOLE_NAME: `${name}-98`,
        GUACAMOLE_CLUSTER_SECRET: "s".repeat(64),
        GUACAMOLE_KUBERNETES_POD_IP: ipFamily === "IPv4" ? "10.1.2.3" : "fd00::3",
        GUACAMOLE_POSTGRES_DATA_DIR: "/var/lib/postgresql/guacamole/data",
      };
      const facts = { hostName: "pod", firstAddress: null };
      expect(parseMemberConfig("", { ...given, KUBERNETES_SERVICE_HOST: "fd00::1" }, facts)).toMatchObject({
        value: {
          warnings: [],
          kubernetes: { apiAddress: "[fd00::1]:443" },
          pooler: {},
        },
      });
      expect(parseMemberConfig("", given, facts)).toEqual({
        ok: false,
        error: [expect.stringContaining(wording("kubernetes-service-host"))],
      });
    },
  );

  test("has hooks for each moment that can go wrong, which are no members and may only read", () => {
    const jobsOf = (values: object) =>
      render(values).hooks.flatMap(({ kind, metadata }) =>
        kind === "Job" ? `${metadata.name} ${metadata.annotations["helm.sh/hook"]}` : [],
      );
    const spec = { timing: {} };
    const usual = ["orders-rollback pre-rollback", "orders-check pre-install,pre-upgrade"];
    expect(jobsOf({})).toEqual(usual);
    expect(jobsOf({ spec })).toEqual([...usual, "orders-spec post-install,post-upgrade"]);
    expect(jobsOf({ spec, recover: ["orders-0"] })).toEqual(["orders-rollback-to-recover pre-rollback"]);
    expect(render({ spec, skipChecks: true }).hooks).toEqual([]);
    const { hooks } = render({ spec, podLabels: { team: "db" } });
    expect(JSON.stringify(hooks)).not.toContain('"app.kubernetes.io/name":"guacamole"');
    for (const rule of hooks.find(({ kind }) => kind === "Role").rules)
      expect(rule).toMatchObject({ verbs: ["get"], resourceNames: expect.any(Array) });
  });

  test("keeps a service mesh out of the hooks, and takes an eviction for no refusal", () => {
    const { template, podFailurePolicy } = render({}).find("Job").spec;
    expect(template.metadata.labels["sidecar.istio.io/inject"]).toBe("false");
    expect(template.metadata.annotations["linkerd.io/inject"]).toBe("disabled");
    expect(podFailurePolicy.rules).toMatchObject([
      { action: "Ignore", onPodConditions: [{ type: "DisruptionTarget" }] },
    ]);
  });

  test("gives the hooks the hash that the pods have, and another with other pods", () => {
    const hashOf = (values: object) => {
      const { find } = render(values);
      const { env } = find("StatefulSet").spec.template.spec.initContainers[0];
      const { value } = env.find(({ name }: { name: string }) => name === "POD_TEMPLATE_HASH");
      expect(find("Job").spec.template.spec.containers[0].args.at(-1)).toBe(value);
      return value;
    };
    expect(hashOf({ podAnnotations: { a: "b" } })).not.toBe(hashOf({}));
  });

  test("annotates the pods' ServiceAccount, and not that of the hooks", () => {
    const annotations = { "eks.amazonaws.com/role-arn": "arn:aws:iam::111122223333:role/backups" };
    const { find, hooks } = render({ serviceAccount: { annotations } });
    expect(find("ServiceAccount").metadata).toMatchObject({ name: "orders", annotations });
    expect(JSON.stringify(hooks)).not.toContain("role-arn");
    expect(render({ serviceAccount: { annotations: { a: true } } }).error).toContain("/serviceAccount");
  });

  test("has a PodMonitor and a disruption budget as options", () => {
    const kinds = (values: object) =>
      ["PodMonitor", "PodDisruptionBudget"].map((kind) => render(values).find(kind) !== undefined);
    expect(kinds({})).toEqual([false, true]);
    expect(
      kinds({ monitoring: { enabled: true, labels: { team: "db" } }, disruptionBudget: { enabled: false } }),
    ).toEqual([true, false]);
  });
});
