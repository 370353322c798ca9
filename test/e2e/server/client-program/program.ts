/** A user's program. `generated-client.test.ts` generates `api.ts` beside a copy of it, and then compiles and runs it. */
import { ok, type RequestOpts } from "@oazapfts/runtime";
import * as api from "./api.ts";

export async function run(connection: RequestOpts, firstToken: string) {
  Object.assign(api.defaults, connection, { headers: { authorization: `Bearer ${firstToken}` } });
  const { token } = await ok(api.postV1Tokens({ scope: "dba", name: "deploy" }));
  api.defaults.headers = { authorization: `Bearer ${token}` };

  await ok(api.putV1AccessRolesByName("app", { login: true, connectionLimit: 7, validUntil: null }));
  await ok(api.putV1AccessDatabasesByName("sales", { owner: "app" }));
  await ok(
    api.postV1AccessHbaRules({
      name: "sales-app",
      type: "hostssl",
      databases: ["sales"],
      users: ["app"],
      address: "10.0.0.0/8",
      method: "scram-sha-256",
    }),
  );
  await ok(api.putV1ReplicationSlotsByName("backup"));

  const ifMatch = (await api.getV1Parameters()).headers.get("etag") ?? "";
  await ok(api.patchV1Parameters({ cluster: { work_mem: "12MB" } }, { ifMatch }));
  const stale = await api.patchV1Parameters({ cluster: { work_mem: "99MB" } }, { ifMatch });

  // The one line that must not compile: the client knows the values of a field.
  const invalid = await api.putV1AccessRolesByName("app", { state: "gone" });

  const { reign, members } = await ok(api.getV1Cluster());
  const to = members.find(({ name }) => name !== reign?.primary)?.name;
  const begun = await ok(api.postV1Switchover({ to }));
  let operation = await ok(api.getV1OperationsById(begun.id));
  while (operation.status === "running") {
    await new Promise((resolve) => setTimeout(resolve, 100));
    operation = await ok(api.getV1OperationsById(begun.id));
  }
  return { to, operation, problems: [stale.data, invalid.data] };
}
