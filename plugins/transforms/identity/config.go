package identity

import (
	"encoding/json"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

var (
	headerOption = option.Text("header").Default("Publisher").
			Check(checkHeaderName).
			Doc("Name of the header.")
	valueOption = option.Text("value").Default("user").
			Check(checkValue).
			Doc("What the header holds: user, account, tags, address, json for those four, or client_id.")
	table = option.NewTable(headerOption, valueOption)
)

// values has the function that gives the header's value for each choice of valueOption.
var values = map[string]func(*transform.Identity) string{
	"user":    func(p *transform.Identity) string { return p.User },
	"account": func(p *transform.Identity) string { return p.Account },
	"tags":    func(p *transform.Identity) string { return strings.Join(p.Tags, ",") },
	"address": func(p *transform.Identity) string { return p.Address },
	"json":    asJSON,

	"client_id": func(p *transform.Identity) string { return p.ClientID },
}

func asJSON(p *transform.Identity) string {
	text, _ := json.Marshal(struct { // strings cannot fail
		User    string   `json:"user,omitempty"`
		Account string   `json:"account,omitempty"`
		Tags    []string `json:"tags,omitempty"`
		Address string   `json:"address,omitempty"`
	}{p.User, p.Account, p.Tags, p.Address})
	return string(text)
}

func checkValue(n *option.Node, choice string) {
	if values[choice] == nil {
		n.Errorf("unknown value %q, want one of: user, account, tags, address, json, client_id", choice)
	}
}

func checkHeaderName(n *option.Node, name string) {
	invalid := func(r rune) bool { return r <= ' ' || r > '~' || r == ':' }
	switch {
	case name == "" || strings.ContainsFunc(name, invalid):
		n.Errorf("%q is not a valid header name, want printable ASCII without spaces and colons", name)
	case strings.HasPrefix(strings.ToLower(name), "nmqtt-"):
		n.Errorf("the header %q is reserved for MQTT", name)
	}
}
