// Validates the OpenAPI document on standard input, and makes sure that damaged copies of it are refused.
import { text } from "node:stream/consumers";
import { Validator } from "@seriousme/openapi-schema-validator";
import Ajv from "ajv/dist/2020.js";

const ajv = new Ajv();

// The schema of OpenAPI 3.1 takes any object for a JSON Schema, so those are checked against their own.
function* schemasIn(value) {
  for (const [name, member] of Object.entries(value)) {
    if (name === "schema") yield member;
    else if (name === "schemas") yield* Object.values(member);
    else if (member && typeof member === "object") yield* schemasIn(member);
  }
}

async function faultOf(doc) {
  const result = await new Validator().validate(structuredClone(doc));
  if (!result.valid) return JSON.stringify(result.errors, null, 2);
  for (const schema of schemasIn(doc)) {
    if (!ajv.validateSchema(schema)) return `${ajv.errorsText()} in ${JSON.stringify(schema).slice(0, 200)}`;
  }
  for (const [path, item] of Object.entries(doc.paths)) {
    for (const { parameters = [] } of Object.values(item)) {
      if (new Set(parameters.map((p) => `${p.in} ${p.name}`)).size < parameters.length) return `${path} has a parameter twice`;
    }
  }
  return "";
}

const damages = {
  "no version": (doc) => delete doc.info.version,
  "a parameter in no place": (doc) => (doc.paths["/v1/nodes"].get.parameters[0].in = "nowhere"),
  "a reference to nothing": (doc) => delete doc.components.schemas.Spec,
  "an unknown type": (doc) => (doc.components.schemas.Spec.properties.template.type = "text"),
};

const doc = JSON.parse(await text(process.stdin));
const fault = await faultOf(doc);
if (fault) {
  console.error(`the OpenAPI document is not valid: ${fault}`);
  process.exit(1);
}
for (const [name, damage] of Object.entries(damages)) {
  const copy = structuredClone(doc);
  damage(copy);
  if (!(await faultOf(copy))) {
    console.error(`the validator accepts a document with ${name}`);
    process.exit(1);
  }
}
console.log(`valid OpenAPI ${doc.openapi}; ${Object.keys(damages).length} damaged copies were refused`);
