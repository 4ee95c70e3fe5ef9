package main

import (
	"context"
	"fmt"
)

// orderJSON is the payload of the transform suite: 200 bytes.
const orderJSON = `{"id":"ord-20300102-000123","customer":"cus-004217","total":1249.95,"currency":"EUR",` +
	`"card":"4111111111111111","items":[{"sku":"BOOT-42-BLACK","quantity":2},` +
	`{"sku":"SOCK-9-GREY-LARGE","quantity":12}]}`

// regionHeader is the header block of the rows that need one.
const regionHeader = "NATS/1.0\r\nregion: eu\r\n\r\n"

const orderSchema = `{
  "type": "object",
  "required": ["id", "customer", "total", "currency", "items"],
  "properties": {
    "id": {"type": "string", "minLength": 1},
    "customer": {"type": "string", "minLength": 1},
    "total": {"type": "number", "minimum": 0},
    "currency": {"enum": ["EUR", "USD"]},
    "card": {"type": "string"},
    "items": {"type": "array", "minItems": 1, "items": {
      "type": "object",
      "required": ["sku", "quantity"],
      "properties": {"sku": {"type": "string", "minLength": 1}, "quantity": {"type": "integer", "minimum": 1}}
    }}
  }
}`

// transformRow compares the CPU time per message of a transform with that of a reference.
type transformRow struct {
	name      string
	transform place
	// reference is a driver of compiled/drivers.go, or empty for no transform.
	reference  string
	header     string // of each message; may be empty
	floor, aim float64
	// referenceGuest, unless it is nil, replaces that driver. It runs on the baseline, if there is one.
	referenceGuest place
	// inProcess makes the transform the reference itself, in a plugin process.
	inProcess bool
	// start replaces the flood of orders on both sides, unless it is nil.
	start func(*load, generator) error
}

func transformRows() []transformRow {
	return append([]transformRow{
		scriptRow(),
		{
			name: "schema", reference: "go_validate", floor: 1.5, aim: 0.7,
			transform: byDriver("schema", fmt.Sprintf("schema: '%s'", orderSchema)),
		},
		{
			name: "rule on a JSON member", reference: "go_route", floor: 1, aim: 0.25,
			transform: byRule("json.total > 1000"),
		},
		{
			name: "rule on a header", header: regionHeader, floor: 6, aim: 2.5,
			transform: byRule(`header.region == "eu"`),
		},
		identityRow(),
		rateLimitRow(),
		processRow(),
	}, guestRows()...)
}

// byDriver is a compiled-in driver.
func byDriver(name, settings string) place {
	return func(context.Context, string) (string, error) {
		return fmt.Sprintf("driver: %s, config: { %s }", name, settings), nil
	}
}

// byRule renames the messages that meet a condition.
func byRule(condition string) place {
	return byDriver("rule", fmt.Sprintf(`rules: [ { when: '%s', subject: '%q' } ]`, condition, renamed))
}
