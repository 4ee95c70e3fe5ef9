package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/sdk/option"
)

// Proxies are the proxies that may vouch for clients.
type Proxies struct {
	// Trusted holds their public nkeys.
	Trusted []string
}

var proxyRows = []option.Binding[*Options]{
	option.Into(option.Custom("proxies", option.TypeBlock, readProxies).
		Fields(proxiesTable).
		ReloadedBy(reloadedProxies).
		Doc("Trusted proxies."),
		func(o *Options) **Proxies { return &o.Proxies }),
}

// reloadedProxies tells which keys went and which came.
func reloadedProxies(old, new *Proxies) []string {
	var lines []string
	tell := func(keys, others *Proxies, what string) {
		if only := keys.except(others); len(only) > 0 {
			lines = append(lines, fmt.Sprintf("Reloaded: proxies trusted keys %q were %s", only, what))
		}
	}
	tell(old, new, "removed")
	tell(new, old, "added")
	return lines
}

// except returns the keys that are not among those of other. Either may be nil.
func (p *Proxies) except(other *Proxies) []string {
	if p == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Trusted), func(key string) bool {
		return other != nil && slices.Contains(other.Trusted, key)
	})
}

var proxyKeyTable = option.NewTable(
	option.Text("key").Alias("public_key").
		Check(func(n *option.Node, key string) {
			if !nkeys.IsValidPublicKey(key) {
				n.Errorf("invalid proxy key %q", key)
			}
		}).
		Doc("Public nkey, of any type."),
)

var proxiesTable = option.NewTable(
	option.Blocks("trusted", proxyKeyTable).Doc("Proxies with their keys."),
)

func readProxies(n *option.Node) *Proxies {
	if n.Kind() != option.Map {
		n.Errorf("expected proxies to be a map/struct, got %s", n.TypeName())
		return nil
	}
	refuseRest(n, proxiesTable.Rest(n, ""))
	proxies := new(Proxies)
	for _, field := range n.Fields() {
		switch {
		case !strings.EqualFold(field.Key, "trusted"):
		case field.Kind() != option.List:
			field.Errorf("expected proxies' trusted field to be an array, got %s", field.TypeName())
		default:
			for _, item := range field.Items() {
				if item.Kind() != option.Map {
					item.Errorf("expected proxies' trusted entry to be a map/struct, got %s", item.TypeName())
					continue
				}
				if key := proxyKeyTable.Read(item).String("key"); key != "" {
					proxies.Trusted = append(proxies.Trusted, key)
				}
			}
		}
	}
	return proxies
}
