// Helpers shared by the JSON schemas.
import { Type } from 'typebox'

export const closed = { additionalProperties: false } as const
export const count = (description: string) => Type.Integer({ minimum: 0, description })
export const orNull = <T extends Parameters<typeof Type.Union>[0][number]>(schema: T) =>
  Type.Union([schema, Type.Null()])
export const literals = <const T extends string[]>(...names: T) =>
  Type.Unsafe<T[number]>({ type: 'string', enum: names })
