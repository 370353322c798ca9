"""A user's program in Python. It changes the cluster with OpenAPI Generator's client, then calls each read of that client, and prints one line for each."""
import inspect
import json
import re
import time

import guacamole

given = json.load(open("given.json"))
configuration = guacamole.Configuration(host=given["baseUrl"])
configuration.ssl_ca_cert = given["caFile"]
configuration.access_token = given["token"]
client = guacamole.ApiClient(configuration)
# The generator makes a class for each group of routes.
groups = [kind(client) for name, kind in inspect.getmembers(guacamole, inspect.isclass) if name.endswith("Api")]
api = {name: method for group in groups for name, method in inspect.getmembers(group, inspect.ismethod)}

role = guacamole.RoleRequest(login=True, connection_limit=7, settings={"jit": False})
api["put_v1_access_roles_by_name"]("python", role_request=role)
wish = guacamole.DatabaseRequest(privileges={"python": ["create"]})
database = api["put_v1_access_databases_by_name"]("python", database_request=wish)
while database.state not in ("in-force", "impossible"):
    time.sleep(0.1)
    database = api["get_v1_access_databases_by_name"]("python")
api["post_v1_access_hba_rules"](
    guacamole.HbaRuleAddition(
        name="python", type="hostssl", databases=["python"], users=["python"], address="10.0.0.0/8", method="scram-sha-256"
    )
)
print("database", database.state)
print("primary", api["get_v1_cluster"]().reign.primary)

for function, method in api.items():
    if not function.startswith("get_") or function.endswith("_with_http_info"):
        continue
    name = re.sub(r"_0$|_", "", function)
    outcome = "read"
    try:
        parameters = list(inspect.signature(method).parameters)[:-1]
        method(*[given["arguments"][name][each.lstrip("_")] for each in parameters])
    except guacamole.ApiException as refusal:
        # The client leaves the body of an error unread. A health check has the same body if it fails.
        refusal.data = refusal.body
        is_problem = refusal.headers["content-type"] == "application/problem+json"
        client.deserialize(refusal, "Problem" if is_problem else "HealthCheck")
        outcome = "refused" if is_problem else "read"
    except Exception as error:
        outcome = repr(error)
    print(name, outcome)
