// Finds the certificates in --cert and --ca on which the command's connections depend. No node knows all of them.
import { ClientTls } from '../../client/connection/tls.ts'
import { nameOfCertificate } from '../../tls/material.ts'
import { currentAuthorities, validityOf } from '../../tls/validity.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import type { OwnCertificate } from './check.ts'

export function ownCertificatesOf({ ca, cert, key }: CommonOptions): OwnCertificate[] {
  const { chain = [], authorities = [] } = new ClientTls({ ca, cert, key }).material() ?? {}
  return Object.entries({ '--cert': chain, '--ca': currentAuthorities(authorities) }).flatMap(([flag, certificates]) =>
    certificates.map((each) => ({
      name: `the certificate ${nameOfCertificate(each)} in ${flag}`,
      ...validityOf(each),
    })),
  )
}
