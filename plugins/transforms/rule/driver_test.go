//go:build !slim

package rule_test

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/transforms/rule"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
)

func message(subject, fields, payload string) transform.Message {
	m := transform.Message{Subject: []byte(subject), Payload: []byte(payload)}
	if fields != "" {
		m.Header = []byte("NATS/1.0\r\n" + fields + "\r\n\r\n")
	}
	return m
}

func becomes(subject, fields, payload string) []transformtest.Want {
	return []transformtest.Want{
		{Verdict: transform.Replaced, Messages: []transform.Message{message(subject, fields, payload)}},
	}
}

func verdict(v transform.Verdict, reason string) []transformtest.Want {
	return []transformtest.Want{{Verdict: v, Reason: reason}}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	transformtest.Run(t, transformtest.Suite{
		Driver: rule.Driver{},
		Settings: `{"rules": [
			{"when": "tokens[0] == 'keep'"},
			{"when": "subject == 'strip'", "remove_headers": "secret"},
			{"when": "subject == 'tag'", "headers": {"Tier": "json.tier", "Total": "json.total"}},
			{"when": "subject == 'mask'", "payload": "json.with({'card': '****'})"},
			{"when": "json.total < -9", "reject": "'too low: ' + string(json.total)"},
			{"when": "json.total < 0", "reject": "negative total"},
			{"when": "json.total == 0", "drop": true},
			{"when": "json.total > 1000", "subject": "'orders.large'"},
			{"when": "json.total > 100", "subject": "subject + '.medium'"}]}`,
		Invalid: map[string]string{
			"no rules":          `{}`,
			"not a list":        `{"rules": {"when": "true"}}`,
			"not a block":       `{"rules": ["true"]}`,
			"syntax":            `{"rules": [{"when": "json.total >"}]}`,
			"not a condition":   `{"rules": [{"when": "subject"}]}`,
			"unquoted subject":  `{"rules": [{"subject": "orders.large"}]}`,
			"unknown action":    `{"rules": [{"route": "'a'"}]}`,
			"drops and changes": `{"rules": [{"drop": true, "subject": "'a'"}]}`,
			"header name":       `{"rules": [{"headers": {"a b": "'c'"}}]}`,
			"broken reason":     `{"rules": [{"reject": "'a' + totl"}]}`,
			"too many":          `{"rules": [` + strings.Repeat(`{"when": "true"},`, 1024) + `{}]}`,
		},
		Cases: []transformtest.Case{
			{Name: "no action", Message: message("keep.x", "", "not JSON"), Want: verdict(transform.Unchanged, "")},
			{Name: "no rule", Message: message("o", "", `{"total":5}`), Want: verdict(transform.Unchanged, "")},
			{Name: "drop", Message: message("o", "", `{"total":0}`), Want: verdict(transform.Dropped, "")},
			{Name: "words", Message: message("o", "", `{"total":-1}`), Want: verdict(transform.Rejected, "negative")},
			{Name: "reason", Message: message("o", "", `{"total":-10}`), Want: verdict(transform.Rejected, "low: -10")},
			{
				Name:    "the first rule decides",
				Message: message("o", "", `{"total":1000.5}`), Want: becomes("orders.large", "", `{"total":1000.5}`),
			},
			{
				Name:    "computed subject",
				Message: message("o", "A: b", `{"total":500}`), Want: becomes("o.medium", "A: b", `{"total":500}`),
			},
			{Name: "last header removed", Message: message("strip", "SECRET: x", "p"), Want: becomes("strip", "", "p")},
			{
				Name:    "headers replace forged ones and stay on one line",
				Message: message("tag", "tier: forged\r\nA: b", `{"tier":"a\r\nX: y","total":7}`),
				Want:    becomes("tag", "A: b\r\nTier: a  X: y\r\nTotal: 7", `{"tier":"a\r\nX: y","total":7}`),
			},
			{
				Name:    "payload",
				Message: message("mask", "", `{"card":"1","n":1.10}`),
				Want:    becomes("mask", "", `{"card":"****","n":1.10}`),
			},
			{Name: "not JSON", Message: message("o", "", "total"), Fails: true},
			{Name: "missing member", Message: message("o", "", "{}"), Fails: true},
		},
	})
}
