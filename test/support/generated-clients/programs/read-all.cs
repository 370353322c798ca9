// A user's program in C#. It changes the cluster with NSwag's client, then calls each read of that client, and prints one line for each.
using System;
using System.IO;
using System.Linq;
using System.Net.Http;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using System.Threading.Tasks;
using Guacamole;

var given = JsonNode.Parse(File.ReadAllText("given.json"));
var trust = new X509ChainPolicy { TrustMode = X509ChainTrustMode.CustomRootTrust, RevocationMode = X509RevocationMode.NoCheck };
trust.CustomTrustStore.ImportFromPemFile((string)given["caFile"]);
var http = new HttpClient(new SocketsHttpHandler { SslOptions = { CertificateChainPolicy = trust } });
http.DefaultRequestHeaders.Authorization = new("Bearer", (string)given["token"]);
var api = new Client(http) { BaseUrl = (string)given["baseUrl"] };

await api.PutV1AccessRolesByNameAsync("csharp", body: new() { Login = true, ConnectionLimit = 7, Settings = Map<object>("jit", false) });
var database = await api.PutV1AccessDatabasesByNameAsync("csharp", body: new()
{
    Privileges = Map<System.Collections.Generic.ICollection<string>>("csharp", ["create"]),
});
while (database.State != "in-force" && database.State != "impossible")
{
    await Task.Delay(100);
    database = await api.GetV1AccessDatabasesByNameAsync("csharp");
}
await api.PostV1AccessHbaRulesAsync(new()
{
    Name = "csharp", Type = HbaRuleAdditionType.Hostssl, Databases = ["csharp"], Users = ["csharp"], Address = "10.0.0.0/8",
    Method = "scram-sha-256",
});
Console.WriteLine($"database {database.State}");
Console.WriteLine($"primary {(await api.GetV1ClusterAsync()).Reign.Primary}");

foreach (var method in typeof(Client).GetMethods().Where(each => Regex.IsMatch(each.Name, "^Get.*Async$")))
{
    // The function for `/async` gets no second suffix.
    var name = Regex.Replace(method.Name, "(?<!^Get)Async$|_", "").ToLowerInvariant();
    var arguments = method.GetParameters().Select(each =>
        each.IsOptional ? Type.Missing : Convert.ChangeType(given["arguments"][name][each.Name].ToString(), each.ParameterType));
    var outcome = "read";
    try { await (Task)method.Invoke(api, arguments.ToArray()); }
    // A health check has the same body if it fails.
    catch (ApiException<HealthCheck>) { }
    catch (ApiException<Problem> refusal) when (refusal.Result.Code != null) { outcome = "refused"; }
    catch (Exception error) { outcome = error.GetBaseException().Message.ReplaceLineEndings(" "); }
    Console.WriteLine($"{name} {outcome}");
}

static System.Collections.Generic.Dictionary<string, T> Map<T>(string key, T value) => new() { [key] = value };
