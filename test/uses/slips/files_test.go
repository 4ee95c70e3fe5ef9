//go:build integration

package slips

import "slices"

// protected is a configuration that keeps strangers out of some doors.
type protected struct {
	name  string
	block block
	doors []door
	// member gets in through all those doors. If isRestricted is set, it may not use admin.keys.
	member       login
	isRestricted bool
}

var (
	ann     = login{"ann", secret}
	annOnly = of("user", "ann", "password", secret)
	denials = of("publish", of("deny", list{"admin.>"}), "subscribe", of("deny", "admin.>"))
	allowed = of("publish", list{"shop.>"}, "subscribe", of("allow", list{"shop.>"}))
	system  = field{"SYS", of("users", list{of("user", "root", "password", secret)})}

	streams = of("server_name", "s", "jetstream", of("store_dir", "@dir/data"))
)

func annWith(permissions block) list {
	return list{slices.Concat(annOnly, of("permissions", permissions))}
}

// port returns the block of a listener.
func port(name string, more ...any) field {
	b := of(append([]any{"listen", "@" + name}, more...)...)
	if name == "websocket" {
		b = append(b, field{"no_tls", true})
	}
	return field{name, b}
}

var files = []protected{
	{
		name: "token", block: of("authorization", of("token", secret)),
		doors: []door{"client"}, member: login{"", secret},
	},
	{name: "single user", block: of("authorization", annOnly), doors: []door{"client"}, member: ann},
	{
		name: "denials", block: append(of("authorization", of("users", annWith(denials))), port("websocket")),
		doors: []door{"client", "websocket"}, member: ann, isRestricted: true,
	},
	{
		name: "allow lists", block: of("authorization", of("users", annWith(allowed))),
		doors: []door{"client"}, member: ann, isRestricted: true,
	},
	{
		name: "defaults", block: of("authorization", of("users", list{annOnly}, "default_permissions", denials)),
		doors: []door{"client"}, member: ann, isRestricted: true,
	},
	{
		name: "accounts",
		block: of("system_account", "SYS", "accounts", block{
			system, {"SHOP", of("users", list{annOnly}, "default_permissions", denials)},
		}),
		doors: []door{"client"}, member: ann, isRestricted: true,
	},
	{
		name:  "chain",
		block: of("auth", list{of("driver", "userpass", "config", of("users", annWith(denials)))}),
		doors: []door{"client"}, member: ann, isRestricted: true,
	},
	{
		name: "websocket", block: append(slices.Clip(streams),
			port("websocket", "authorization", annOnly), port("mqtt"), port("leafnodes")),
		doors: []door{"websocket", "websocket/mqtt", "websocket/leafnode"}, member: ann,
	},
	{
		name: "mqtt", block: append(slices.Clip(streams), port("mqtt", "authorization", annOnly)),
		doors: []door{"mqtt"}, member: ann,
	},
	{
		name: "leafnodes", block: block{port("leafnodes", "authorization", of("users", list{annOnly}))},
		doors: []door{"leafnodes"}, member: ann,
	},
	{
		name: "cluster", block: block{port("cluster", "name", "cluster", "authorization", annOnly)},
		doors: []door{"cluster"}, member: ann,
	},
}
