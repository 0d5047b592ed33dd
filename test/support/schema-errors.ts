// Validates a document against its JSON Schema.
import { Ajv2020 } from 'ajv/dist/2020.js'

const ajv = new Ajv2020({ strict: false, formats: { 'date-time': (text) => !Number.isNaN(Date.parse(text)) } })

export const schemaErrors = (schema, document) => (ajv.validate(schema, document) ? [] : ajv.errors)
