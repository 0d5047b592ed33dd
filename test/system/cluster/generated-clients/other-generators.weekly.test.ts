// Generators that take long to install, with the options that the HTTP guide names.
import { copyFile, realpath, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'vitest'
import { programFor } from '../../../support/programs.ts'
import { expectWorking, expectWorkingTypeScript, pathOf, run, useNode } from './trial.ts'

useNode()

const copy = (name: string) => copyFile(new URL(name, import.meta.url), pathOf(name))

it('works with orval', async (context) => {
  const output = {
    target: 'api.ts',
    client: 'fetch',
    urlEncodeParameters: true,
    baseUrl: { runtime: 'process.argv[2]' },
  }
  await writeFile(
    pathOf('orval.config.mjs'),
    `export default ${JSON.stringify({ api: { input: './openapi.json', output } })}`,
  )
  await run(programFor(context, 'orval'))
  await expectWorkingTypeScript(`
    import * as api from './api'
    for (const [at, blob] of blobs.entries()) {
      await api.putKey(prefix + at, blob, {}, { headers: { 'Content-Type': blob.type } })
      values.push(await base64Of((await api.getKey(prefix + at, { maxStale: '1m' })).data as Blob))
    }
    const list = async (query: api.ListKeysParams): Promise<api.EntryPage> => ((await api.listKeys(query)) as { stream: Response }).stream.json()
    const keys = (await list({ prefix })).entries!.map(({ key }) => key)
    const { count } = await list({ prefix, countOnly: true })
    const sum = ((await api.addOrAppend(prefix + 'n', undefined, { add: -2 })).data as api.AddAnswer).value
    const txn = (await api.executeTransaction(creation)).data as api.TxnAnswer
    const { token } = (await api.acquireLock(prefix, { ttl: '10m' })).data as api.LockAnswer
    const second = ((await api.acquireLock(prefix, { ttl: 30 })).data as api.Problem).code
    const { wasHeld } = (await api.releaseLock(prefix, { token })).data as api.UnlockAnswer
    console.log(JSON.stringify({ values, keys, count, sum, revision: txn.succeeded && txn.revision, second, wasHeld }))`)
})

it('works with openapi-python-client', async (context) => {
  const generator = await realpath(programFor(context, 'openapi-python-client'))
  await run(generator, 'generate', '--path', 'openapi.json', '--meta', 'none', '--output-path', 'quorate')
  await copy('application.py')
  // The generator's environment has the libraries that its clients need.
  await expectWorking(join(generator, '../python'), 'application.py')
})

/** The SDK includes Newtonsoft.Json, so the build downloads nothing. */
const PROJECT = `<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup>
    <OutputType>Exe</OutputType>
    <TargetFramework>net10.0</TargetFramework>
    <ImplicitUsings>enable</ImplicitUsings>
    <NuGetAudit>false</NuGetAudit>
  </PropertyGroup>
  <ItemGroup><Reference Include="$(MSBuildToolsPath)/Newtonsoft.Json.dll" /></ItemGroup>
</Project>`

it('works with NSwag', async (context) => {
  const dotnet = programFor(context, 'dotnet')
  const options = [
    '/runtime:Net100',
    '/namespace:Quorate',
    '/generateOptionalPropertiesAsNullable:true',
    '/generateOptionalParameters:true',
  ]
  await run(programFor(context, 'nswag'), 'openapi2csclient', '/input:openapi.json', '/output:Api.cs', ...options)
  await Promise.all([copy('application.cs'), writeFile(pathOf('application.csproj'), PROJECT)])
  await run(dotnet, 'build', '--source', '.', '--output', 'out', '--disable-build-servers')
  await expectWorking(dotnet, 'out/application.dll')
})
