package mappingtest

import (
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
)

// Settings has a literal, a weighted, a lossy, a cluster's and a random mapping.
const Settings = `{
	"cluster": "east",
	"mappings": {
		"a": "b",
		"w.*": [{"destination": "x.$1", "weight": 30}, {"destination": "y.$1", "weight": "20%"}],
		"lossy": [{"destination": "lossy", "weight": 90}],
		"near": [{"destination": "far", "weight": 100}, {"destination": "here", "weight": 100, "cluster": "east"}],
		"r": [{"destination": "s", "weight": 50}, {"destination": "r.{{random(2)}}", "weight": 50}]
	}
}`

func to(payload string, subjects ...string) []transform.Message {
	var messages []transform.Message
	for _, s := range subjects {
		messages = append(messages, transform.Message{Subject: []byte(s), Payload: []byte(payload)})
	}
	return messages
}

// Suite returns the cases for [Settings], with the driver compiled in.
func Suite() transformtest.Suite {
	percent := func(n int) int { return transform.Whole / 100 * n }
	return transformtest.Suite{
		Driver:   mapping.Driver{},
		Settings: Settings,
		Invalid: map[string]string{
			"nothing": `{}`,
			"unknown": `{"mappings": {"a": "b"}, "other": 1}`,
			"index":   `{"mappings": {"a.*": "b.$2"}}`,
			"more than all": `{"mappings": {"a": [
				{"destination": "b", "weight": 70}, {"destination": "c", "weight": 70}]}}`,
			"source not a name": `{"mappings": {"a..b": "c"}}`,
		},
		Cases: []transformtest.Case{
			{Name: "not mapped", Message: to("p", "other")[0], Want: []transformtest.Want{
				{Verdict: transform.Unchanged},
			}},
			{Name: "literal", Message: to("p", "a")[0], Want: []transformtest.Want{
				{Verdict: transform.Replaced, Messages: to("p", "b")},
			}},
			{Name: "of the cluster", Message: to("", "near")[0], Want: []transformtest.Want{
				{Verdict: transform.Replaced, Messages: to("", "here")},
			}},
			{Name: "weighted", Message: to("p", "w.k")[0], Want: []transformtest.Want{
				{Verdict: transform.Replaced, Share: percent(30), Messages: to("p", "x.k")},
				{Verdict: transform.Replaced, Share: percent(20), Messages: to("p", "y.k")},
				{Verdict: transform.Unchanged, Share: percent(50)},
			}},
			{Name: "lossy", Message: to("p", "lossy")[0], Want: []transformtest.Want{
				{Verdict: transform.Replaced, Share: percent(90), Messages: to("p", "lossy")},
				{Verdict: transform.Dropped, Share: percent(10)},
			}},
			{Name: "random", Message: to("p", "r")[0], Want: []transformtest.Want{
				{Verdict: transform.Replaced, Share: percent(50), Messages: to("p", "s")},
				{Verdict: transform.Replaced, Share: percent(50), Once: true, Messages: to("p", "r.0", "r.1")},
			}},
		},
	}
}
