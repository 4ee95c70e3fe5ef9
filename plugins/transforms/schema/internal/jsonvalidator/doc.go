// Package jsonvalidator validates payloads against a JSON Schema at a bounded cost.
//
// The library santhosh-tekuri/jsonschema compiles the schema. Its validator has no limit on its work, which a schema
// with nested references makes exponential, and it needs the payload decoded into maps. So each payload is first walked
// in place, along the same path through the compiled schema that the library would take, and the walk is charged. The
// walk accepts most valid payloads by itself. The library decides on unevaluatedProperties and unevaluatedItems, and on
// the payloads that the walk finds invalid, for which it also gives the reason. Only if that would be expensive does
// the walk's own finding stand.
package jsonvalidator
