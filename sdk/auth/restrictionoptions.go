package auth

import (
	"net/netip"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// SourcesOption returns the option for the source networks that a credential may be used from: one or a list.
func SourcesOption() *option.Of[[]netip.Prefix] {
	return option.Custom("source_networks", option.TypeTextOrList, readNetworks).Alias("src").
		Doc("Allowed source networks in CIDR notation; default: all.")
}

// TimesOption returns the option for the times of day at which a credential may be used.
func TimesOption() *option.Of[[]TimeRange] {
	return option.Custom("times", option.TypeBlocks, readTimes).Fields(timeRangeTable).
		Doc("Allowed times of day; default: always. The connection is closed when a range ends.")
}

// LocationOption returns the option for the time zone of [TimesOption].
func LocationOption() *option.Of[*time.Location] {
	return option.Custom("times_location", option.TypeText, readLocation).
		Doc("IANA time zone of times; default: local time.")
}

var (
	startOption = option.Custom("start", option.TypeText, readTimeOfDay).Required().Doc("Start time, HH:MM:SS.")
	endOption   = option.Custom("end", option.TypeText, readTimeOfDay).Required().
			Doc("End time, HH:MM:SS. If earlier than start, the range spans midnight.")
	timeRangeTable = option.NewTable(startOption, endOption)
)

func readTimes(n *option.Node) []TimeRange {
	var ranges []TimeRange
	for _, item := range oneOrMany(n) {
		block := timeRangeTable.Read(item)
		ranges = append(ranges, TimeRange{Start: startOption.Get(block), End: endOption.Get(block)})
	}
	return ranges
}

func readTimeOfDay(n *option.Node) TimeOfDay {
	if n.Kind() != option.String {
		n.Errorf("expected a time of day as HH:MM:SS, got %s", n.TypeName())
		return 0
	}
	t, err := ParseTimeOfDay(n.Value.Text)
	if err != nil {
		n.Errorf("%v", err)
	}
	return t
}

func readLocation(n *option.Node) *time.Location {
	if n.Kind() != option.String {
		n.Errorf("expected the name of a time zone, got %s", n.TypeName())
		return nil
	}
	location, err := time.LoadLocation(n.Value.Text)
	if err != nil {
		n.Errorf("%v", err)
	}
	return location
}

// ConnectionTypesOption returns an option that holds one connection type or a list of them, in any letter case.
func ConnectionTypesOption(name string) *option.Of[[]ConnectionType] {
	return option.Custom(name, option.TypeTextOrList, func(n *option.Node) []ConnectionType {
		var types []ConnectionType
		var unknown []string
		eachText(n, func(_ *option.Node, text string) {
			switch t := ConnectionType(strings.ToUpper(text)); t {
			case Standard, WebSocket, Leafnode, LeafnodeWS, MQTT, MQTTWS, InProcess, Module:
				types = append(types, t)
			default:
				unknown = append(unknown, string(t))
			}
		})
		if unknown != nil {
			n.Errorf("invalid connection types %q", unknown)
		}
		return types
	})
}

func readNetworks(n *option.Node) []netip.Prefix {
	var networks []netip.Prefix
	eachText(n, func(node *option.Node, text string) {
		network, err := netip.ParsePrefix(text)
		if err != nil {
			node.Errorf("%q is not a network in CIDR notation", text)
		}
		networks = append(networks, network.Masked())
	})
	return networks
}

// oneOrMany returns the elements of a list, or the node itself if it is not a list.
func oneOrMany(n *option.Node) []*option.Node {
	if n.Kind() == option.List {
		return n.Items()
	}
	return []*option.Node{n}
}

// eachText calls use for each string of a node that holds one string or a list of them.
func eachText(n *option.Node, use func(node *option.Node, text string)) {
	for _, node := range oneOrMany(n) {
		if node.Kind() != option.String {
			node.Errorf("wrong type for %q: expected a string, got %s", node.Key, node.TypeName())
			continue
		}
		use(node, node.Value.Text)
	}
}
