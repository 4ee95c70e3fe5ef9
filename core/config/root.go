package config

import (
	"fmt"
	"strings"
	"sync"

	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/option"
)

// root is the table of top-level options, bound to Options. Its order is the
// order of the reference page, of differences and of commits.
var root = sync.OnceValue(func() *option.Schema[*Options] {
	return option.NewSchema(
		listenerRows,
		identityRows,
		limitRows,
		lameDuckRows,
		monitoringRows,
		consoleRows,
		loggingRows,
		fileRows,
		languageRows,
		repeatedRows,
		reloadRows,
		authorizationRows,
		systemRows,
		proxyRows,
		operatorRows,
		pluginRows,
		deploymentRows,
		budgetsRows,
		jetStreamRows,
		serverRows,
		ocspRows,
	).
		Keep(func(o *Options) **option.Settings { return &o.Written }).
		Check(func(o *Options, n *option.Node) {
			o.Logging.settle()
			adviseModules(n)
			adviseDeclarations(n)
			checkStoreDir(o, n)
			checkUsers(o, n.Report())
			checkCallout(o, n.Report())
		})
})

// adviseModules completes the error for an unknown block at the top level, unless it has a suggestion. Only the program
// knows the names of its modules, so any such block may be one's.
func adviseModules(top *option.Node) {
	errs := top.Report().Errors
	if len(errs) == 0 {
		return
	}
	unexplained := make(map[option.Complaint]bool)
	for _, field := range top.Fields() {
		bare := option.Complaint{Pos: field.Pos, Text: fmt.Sprintf("unknown field %q", field.Key)}
		unexplained[bare] = field.Kind() == option.Map
	}
	for i, e := range errs {
		if unexplained[e] {
			errs[i].Text += `; a module's block belongs in "modules"`
		}
	}
}

// adviseDeclarations completes the error for a list of streams outside its module, as in the jetstream block.
func adviseDeclarations(top *option.Node) {
	errs := top.Report().Errors
	for i, e := range errs {
		const unknown = `unknown field "streams"`
		if e.Text == unknown || strings.HasPrefix(e.Text, unknown+"; it belongs in") { // that knows only of rights
			errs[i].Text = unknown + `; to create streams from the configuration, list them in "modules.declare". ` +
				`Rights to streams belong in a user's "permissions"`
		}
	}
}

// Table describes all options that a configuration file can hold.
func Table() *option.Table { return root().Table() }

var authorizationRows = []option.Binding[*Options]{
	option.Into(option.Struct("authorization", authorizationSchema).
		Flat().
		Doc("Authorization for the global account."),
		func(o *Options) **Authorization { return &o.Authorization }),
	option.Into(accountsOption().
		ReloadedBy(reloadedAccounts).
		Doc("Accounts, each with its own subject space: a list of names, or a block per account."),
		func(o *Options) *[]*Account { return &o.Accounts }),
	option.Into(accountTemplatesOption(),
		func(o *Options) *[]*AccountTemplate { return &o.AccountTemplates }),
	option.Into(mapping.Option().
		Doc("Subject mappings of the global account."),
		func(o *Options) *[]*mapping.Setting { return &o.Mappings }),
	option.Into(clientEventsOption("the global account").Reloaded("Reloaded: client_events"),
		func(o *Options) *[]string { return &o.ClientEvents }),
}

// serverRows are the blocks about other servers and other protocols.
var serverRows = []option.Binding[*Options]{
	option.Into(option.Struct("cluster", clusterSchema).
		Permanent("cluster port").Feature(FeatureCluster).
		Otherwise("Expected map to define cluster, got {type}").
		Doc("Routes to the other servers of a cluster."),
		func(o *Options) **Cluster { return &o.Cluster }),
	option.Into(option.Struct("gateway", gatewaySchema).
		Refused("Gateway").Feature(FeatureGateway).
		Otherwise("Expected gateway to be a map, got {type}").
		Doc("Connections to other clusters."),
		func(o *Options) **Gateway { return &o.Gateway }),
	option.Into(option.Struct("leafnodes", leafSchema).Alias("leaf").
		RefusedWithin("LeafNode").Permanent("LeafNode").Feature(FeatureLeafNodes).
		Otherwise("Expected map to define a leafnode, got {type}").
		Doc("Inbound leaf nodes and outbound remotes."),
		func(o *Options) **LeafNodes { return &o.LeafNodes }),
	option.Into(option.Struct("websocket", webSocketSchema).Alias("ws").
		Refused("Websocket").Feature(FeatureWebSocket).
		Otherwise("Expected websocket to be a map, got {type}").
		Doc("Clients over WebSocket."),
		func(o *Options) **WebSocket { return &o.WebSocket }),
	option.Into(option.Struct("mqtt", mqttSchema).
		Refused("MQTT").Feature(FeatureMQTT).
		Otherwise("Expected mqtt to be a map, got {type}").
		Doc("Clients over MQTT."),
		func(o *Options) **MQTT { return &o.MQTT }),
	option.Into(option.Struct(streamingKey, streamingSchema).
		Refused("Streaming").Feature(FeatureStreaming).
		Otherwise(expectingMap("streaming section")).
		Doc("The NATS Streaming server."),
		func(o *Options) **Streaming { return &o.Streaming }),
}
