// Uses the client that NSwag generates. trial.ts describes the steps.
using System.Diagnostics;
using Newtonsoft.Json;
using Quorate;

var api = new Client(new HttpClient()) { BaseUrl = args[0] };
var prefix = args[1];
Trace.Assert((await api.GetClusterAsync()).Members.First().Name == "n1");

var values = new List<string>();
foreach (var given in JsonConvert.DeserializeObject<string[][]>(args[2]))
{
    var key = prefix + values.Count;
    await api.PutKeyAsync(key, body: new(new MemoryStream(Convert.FromBase64String(given[1])), null, given[0]));
    using var response = await api.GetKeyAsync(key, maxStale: 60);
    var value = new MemoryStream();
    await response.Stream.CopyToAsync(value);
    values.Add(Convert.ToBase64String(value.ToArray()));
}
var keys = (await api.ListKeysAsync(prefix)).Entries.Select(entry => entry.Key);
var count = (await api.ListKeysAsync(prefix, countOnly: true)).Count;
var empty = new FileParameter(Stream.Null, null, "application/octet-stream");
var added = await api.AddOrAppendAsync(prefix + "n", add: -2, idempotency_Key: Guid.NewGuid().ToString(), body: empty);
var txn = await api.ExecuteTransactionAsync(body: new()
{
    If = [new() { Key = prefix + "n", ModRevision = new Dictionary<string, long> { ["="] = added.Revision } }],
    Then = [new() { Put = new() { Key = prefix + "t", Value = "x", Ttl = "30d" } }, new() { Get = new() { Key = prefix + "t" } }],
});
Trace.Assert(txn.Results.Last().Get.Entries.Single().Value == "x");

var held = await api.AcquireLockAsync(name: prefix, body: new() { Ttl = "10m" });
string second = null;
try { await api.AcquireLockAsync(name: prefix, body: new() { Ttl = "10m" }); }
catch (ApiException<Problem> error) { second = error.Result.Code; }
var wasHeld = (await api.ReleaseLockAsync(name: prefix, token: held.Token)).WasHeld;
Trace.Assert((await api.GetLockAsync(prefix)).Holder == null);
Console.WriteLine(JsonConvert.SerializeObject(new { values, keys, count, sum = added.Value, revision = txn.Revision, second, wasHeld }));
