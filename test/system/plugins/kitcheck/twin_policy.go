package kitcheck

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/system/plugins/probe"
)

var (
	literals = []string{"room", "room.a", "room.b", "room.a.x", "room.b.x", "news"}
	patterns = append([]string{"room.*", "room.>", "room.a.>", "room.*.x"}, literals...)
)

// direction is the lists of one action, and the patterns within which the backend says yes.
type direction struct{ allow, deny, authorize, granted []string }

// policy is the random rights of one user.
type policy map[auth.Action]*direction

// sample returns each element with a probability.
func sample(random *rand.Rand, list []string, probability float64) []string {
	return slices.DeleteFunc(slices.Clone(list), func(string) bool { return random.Float64() >= probability })
}

func randomPolicy(random *rand.Rand) policy {
	p := make(policy)
	for _, action := range []auth.Action{auth.Publish, auth.Subscribe} {
		p[action] = &direction{
			allow: append(sample(random, patterns, 0.07), marker), deny: sample(random, patterns, 0.07),
			authorize: sample(random, patterns, 0.6), granted: sample(random, patterns, 0.5),
		}
	}
	return p
}

func (p policy) revokeSome(random *rand.Rand) {
	for _, action := range []auth.Action{auth.Publish, auth.Subscribe} {
		p[action].granted = sample(random, p[action].granted, 0.4)
	}
}

func covers(list []string, name string) bool {
	return slices.ContainsFunc(list, func(entry string) bool { return subject.SubsetOf(name, entry) })
}

// answers adds what the backend says about a user. It also says yes outside of authorize, where nobody may ask.
func (p policy) answers(user string, to map[string]string) {
	for action, d := range p {
		for _, name := range patterns {
			key := probe.AnswerKey(&auth.Request{Action: action, User: user, Subject: name})
			if covers(d.granted, name) {
				to[key] = "allow"
			} else if to[key] != "" {
				to[key] = "deny"
			}
		}
	}
}

// permissions returns those of the user, and those of its twin, who has each yes in allow.
func (p policy) permissions() (onDemand, static []byte) {
	own, twin := make(map[auth.Action]any), make(map[auth.Action]any)
	for action, d := range p {
		allow := slices.Clone(d.allow)
		for _, name := range patterns {
			if covers(d.authorize, name) && covers(d.granted, name) {
				allow = append(allow, name)
			}
		}
		own[action] = map[string][]string{"allow": d.allow, "deny": d.deny, "authorize": d.authorize}
		twin[action] = map[string][]string{"allow": allow, "deny": d.deny}
	}
	return unescapedJSON(own), unescapedJSON(twin)
}

func unescapedJSON(value any) []byte {
	text, _ := json.Marshal(value) // these types cannot fail
	return bytes.ReplaceAll(text, []byte(`\u003e`), []byte(">"))
}
