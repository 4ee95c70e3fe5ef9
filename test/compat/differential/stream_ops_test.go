package differential

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// The names of streams fix their roles, so that the result of a sequence does not depend on timing:
//
//   - A, B and the bucket KV_b may be origins, and so have limits retention;
//   - M mirrors one of them, and D sources from them or from M; both can always store what they copy;
//   - P and Q have any configuration and are never copied; N holds counters.
//
// Origins come before their copies.
var streamNames = []string{"A", "B", bucket, "M", "D", "P", "Q", "N"}

const bucket = "KV_b"

// prefix returns what the subjects of a stream begin with.
func prefix(stream string) string {
	if stream == bucket {
		return "$KV.b"
	}
	return strings.ToLower(stream)
}

// subject returns one of the few subjects that a stream captures.
func (g *generator) subject(stream string) string {
	return prefix(stream) + "." + pick(g, "x.1", "x.1", "x.2", "y.1", "y.2", "z")
}

// filter returns a subject or wildcard that may match messages stored in a stream.
func (g *generator) filter(stream string) string {
	if s := g.state.streams[stream]; s != nil && len(s.Config.links()) > 0 && g.chance(80) {
		return g.filter(pick(g, s.Config.links()...).Name)
	}
	if g.chance(40) {
		return g.subject(stream)
	}
	return pick(g, prefix(stream), prefix(stream), "*") + "." + pick(g, ">", "x.*", "y.>", "*.1", "*")
}

func isCopy(stream string) bool { return stream == "M" || stream == "D" }

// isOrigin reports whether another stream copies from this one now.
func (g *generator) isOrigin(stream string) bool {
	for _, s := range g.state.streams {
		if slices.ContainsFunc(s.Config.links(), func(l link) bool { return l.Name == stream }) {
			return true
		}
	}
	return false
}

func createStream(g *generator) {
	name := pick(g, streamNames...)
	for range 3 { // mostly a new one
		if g.state.streams[name] != nil {
			name = pick(g, streamNames...)
		}
	}
	if c := g.streamConfig(name); c != nil {
		g.call(api("stream create", "STREAM.CREATE."+name, c))
	}
}

// streamConfig returns a configuration for the role of a stream, or nil if the origins for that role are missing.
func (g *generator) streamConfig(name string) object {
	c := object{"name": name, "subjects": []string{prefix(name) + ".>"}}
	for range g.IntN(6) {
		g.changeSetting(c)
	}
	for _, feature := range []string{"allow_direct", "allow_rollup_hdrs", "allow_msg_ttl"} {
		g.maybe(c, 60, feature, true)
	}
	if !isCopy(name) {
		g.maybe(c, 60, "allow_atomic", true)
		g.maybe(c, 60, "allow_batched", true)
		g.maybe(c, 10, "first_seq", 10, 1000)
	}
	g.maybe(c, 20, "storage", "memory")
	switch name {
	case bucket:
		maps.Copy(c, object{
			"max_msgs_per_subject": pick(g, 1, 3), "discard": "new", "allow_rollup_hdrs": true, "deny_delete": true,
			"allow_direct": true,
		})
	case "N":
		c["allow_msg_counter"] = true
		delete(c, "allow_msg_ttl")
	case "P", "Q":
		g.maybe(c, 70, "retention", "interest", "workqueue")
	case "M", "D":
		return g.copyConfig(c)
	}
	return c
}

func (g *generator) copyConfig(c object) object {
	l := g.link(c["name"].(string))
	switch {
	case l == nil:
		return nil
	case c["name"] == "M":
		delete(c, "subjects")
		c["mirror"] = l
		g.maybe(c, 20, "mirror_direct", false)
	default:
		c["sources"] = []any{l}
		if g.chance(50) {
			delete(c, "subjects")
		}
	}
	return c
}

// link returns a mirror or source for a copy, or nil. No message may reach a stream by two paths, and an origin must
// outlive a restart, because nats-server retries a broken link only after many seconds.
func (g *generator) link(copyName string) object {
	origin := g.stream(func(s *streamState) bool {
		name := s.Config.Name
		if g.account != "OPEN" || s.Config.Storage != "file" || name == copyName || limitsAckPending(s.config) {
			return false
		}
		if m := g.state.streams["M"]; m != nil && copyName == "D" {
			return name != m.Config.Mirror.Name && (name == "M" || mayBeOrigin(name))
		}
		return mayBeOrigin(name) && (copyName == "D" || !g.isOrigin(name))
	})
	if origin == nil {
		return nil
	}
	name := origin.Config.Name
	l := object{"name": name}
	g.maybe(l, 20, "opt_start_seq", min(g.sequence(name), origin.State.LastSeq))
	switch g.IntN(5) {
	case 0:
		l["filter_subject"] = g.filter(name)
	case 1:
		transforms := []object{
			{"src": prefix(name) + ".x.*", "dest": "copy.{{wildcard(1)}}"},
			{"src": prefix(name) + ".y.>", "dest": pick(g, "", "copy.y.>")},
		}
		if copyName == "M" || g.chance(50) {
			transforms = []object{pick(g, transforms...)}
		}
		l["subject_transforms"] = transforms
	}
	return l
}

func mayBeOrigin(stream string) bool { return stream == "A" || stream == "B" || stream == bucket }

// changeSetting sets one field of a stream configuration, within the role of the stream.
func (g *generator) changeSetting(c object) {
	name := c["name"].(string)
	settings := map[string][]any{
		"max_msgs":                  {-1, 1, 3, 8},
		"max_msgs_per_subject":      {-1, 1, 2},
		"max_age":                   {0, time.Hour},
		"description":               {"", "text"},
		"metadata":                  {nil, object{"owner": "test"}},
		"compression":               {"none", "s2"},
		"allow_direct":              {true, false},
		"allow_rollup_hdrs":         {true, false},
		"allow_msg_ttl":             {true, false},
		"deny_delete":               {true, false},
		"deny_purge":                {true, false},
		"subject_delete_marker_ttl": {0, time.Hour},
		"consumer_limits":           {object{}, object{"max_ack_pending": 4}},
		"max_bytes":                 {-1, 600, 1500},
		"republish": {nil,
			object{"src": ">", "dest": republishPrefix + "." + name + ".>"},
			object{"src": "*.x.*", "dest": republishPrefix + "." + name + ".{{wildcard(2)}}", "headers_only": true},
		},
		"subject_transform": {nil,
			object{"src": prefix(name) + ".x.*", "dest": prefix(name) + ".y.{{wildcard(1)}}"},
			object{"src": "*.*.2", "dest": "{{wildcard(1)}}.{{wildcard(2)}}.1"},
		},
	}
	if !isCopy(name) {
		maps.Copy(settings, map[string][]any{
			"discard":                 {"old", "new", "new"},
			"discard_new_per_subject": {true, false},
			"max_msg_size":            {-1, 70},
			"duplicate_window":        {0, 30 * time.Minute},
			"allow_atomic":            {true, false},
			"allow_batched":           {true, false},
			"allow_msg_schedules":     {true},
		})
	}
	if name == "N" {
		delete(settings, "subject_delete_marker_ttl")
	}
	if !isCopy(name) && !mayBeOrigin(name) {
		settings["max_consumers"] = []any{-1, 1, 2}
		settings["retention"] = []any{"limits", "interest"}
	}
	setting := pick(g, slices.Sorted(maps.Keys(settings))...)
	c[setting] = pick(g, settings[setting]...)
}

func updateStream(g *generator) {
	s := g.stream(nil)
	if s == nil {
		return
	}
	name, c := s.Config.Name, maps.Clone(s.config)
	switch sources := list(c, "sources"); {
	case name == "D" && g.chance(50):
		// One source at a time: the backlogs of two new ones would interleave at random.
		l := g.link(name)
		if l == nil {
			return
		}
		i := slices.IndexFunc(s.Config.Sources, func(old link) bool { return old.Name == l["name"] })
		if i < 0 {
			c["sources"] = append(slices.Clone(sources), withWholeBacklog(l, s))
		} else if len(sources) > 1 {
			c["sources"] = slices.Delete(slices.Clone(sources), i, i+1)
		}
	case !isCopy(name) && g.chance(10):
		c["sealed"] = true
	case g.chance(8):
		g.maybe(c, 50, "storage", "file", "memory")
		g.maybe(c, 30, "num_replicas", 3)
		g.maybe(c, 30, "allow_msg_counter", true, false)
		g.maybe(c, 30, "subjects", []string{prefix(name) + ".>", "a.z"}, []string{prefix(name) + ".x.*"})
	default:
		for range 1 + g.IntN(2) {
			g.changeSetting(c)
		}
	}
	if limitsAckPending(c) && (g.isOrigin(name) || hasConsumerWithoutAcks(s)) {
		return
	}
	if c["sealed"] != true || sealable(c) {
		g.call(api("stream update", "STREAM.UPDATE."+name, c))
	}
}

// withWholeBacklog gives a source that is added to a stream an explicit start, where nats-server would choose another.
func withWholeBacklog(l object, to *streamState) object {
	if to.State.FirstSeq > 1 && number(convert[object](l), "opt_start_seq") == 0 {
		l["opt_start_seq"] = 1
	}
	return l
}

// limitsAckPending reports whether a stream configuration limits the unacknowledged messages of its consumers.
func limitsAckPending(c object) bool {
	return number(convert[object](c), "consumer_limits", "max_ack_pending") > 0
}

func hasConsumerWithoutAcks(s *streamState) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.consumers)), func(c *consumerState) bool {
		return c.Config.AckPolicy == "none"
	})
}

// sealable reports whether both servers treat a stream alike once it is sealed.
func sealable(c object) bool {
	return c["retention"] == "limits" && c["allow_msg_schedules"] != true && c["allow_msg_counter"] != true &&
		number(convert[object](c), "subject_delete_marker_ttl") == 0
}

func deleteStream(g *generator) {
	if name := g.streamName(); !g.isOrigin(name) {
		g.call(api("stream delete", "STREAM.DELETE."+name, nil))
	}
}

func purgeStream(g *generator) {
	name := g.streamName()
	if s := g.state.streams[name]; s != nil && s.State.LastSeq == 0 {
		return
	}
	options := object{}
	g.maybe(options, 50, "filter", g.filter(name))
	g.maybe(options, 35, "seq", g.sequence(name))
	g.maybe(options, 35, "keep", 1, 2, 5)
	g.call(api("stream purge", "STREAM.PURGE."+name, options))
}

func deleteMessage(g *generator) {
	name := g.streamName()
	options := object{"seq": g.sequence(name), "no_erase": g.chance(50)}
	g.call(api("message delete", "STREAM.MSG.DELETE."+name, options))
}

func inspectStreams(g *generator) {
	name, page := g.streamName(), object{}
	g.maybe(page, 50, "subject", g.filter(name))
	g.maybe(page, 40, "offset", 1, 2, 50)
	g.query(
		api("stream names", "STREAM.NAMES", page),
		api("stream list", "STREAM.LIST", page),
		api("stream info", "STREAM.INFO."+name, object{"subjects_filter": g.filter(name), "offset": g.IntN(3)}),
	)
}

// manageInOneWrite sends API requests of which each depends on the one before.
func manageInOneWrite(g *generator) {
	const name = "T"
	consumer := object{"stream_name": name, "config": object{"durable_name": "c", "ack_policy": "explicit"}}
	g.call(
		api("stream create", "STREAM.CREATE."+name, object{"name": name, "storage": pick(g, "file", "memory")}),
		api("consumer create", "CONSUMER.CREATE."+name+".c", consumer),
		api("consumer info", "CONSUMER.INFO."+name+".c", nil),
		api("stream names", "STREAM.NAMES", nil),
		api("consumer delete", "CONSUMER.DELETE."+name+".c", nil),
		api("stream info", "STREAM.INFO."+name, nil),
		api("stream delete", "STREAM.DELETE."+name, nil),
		api("stream info", "STREAM.INFO."+name, nil),
	)
}

func sendInvalidRequest(g *generator) {
	name := g.streamName()
	r := api("invalid request", pick(g,
		"STREAM.CREATE."+name, "STREAM.UPDATE."+name, "STREAM.INFO."+name, "STREAM.NAMES", "STREAM.LIST",
		"STREAM.MSG.GET."+name, "STREAM.MSG.DELETE."+name, "STREAM.PURGE.MISSING", "STREAM.SNAPSHOT."+name,
		"STREAM.RESTORE."+name, "STREAM.LEADER.STEPDOWN."+name, "STREAM.PEER.REMOVE."+name,
		"CONSUMER.CREATE."+name, "CONSUMER.CREATE."+name+".c1", "CONSUMER.DURABLE.CREATE."+name+".c1",
		"CONSUMER.INFO."+name+".c1", "CONSUMER.NAMES."+name, "CONSUMER.LIST."+name, "CONSUMER.DELETE."+name+".c1",
		"CONSUMER.PAUSE."+name+".c1", "CONSUMER.UNPIN."+name+".c1", "CONSUMER.LEADER.STEPDOWN."+name+".c1",
	), nil)
	r.body = pick(g, "", "{}", "{", "[]", "null", `{"unknown":1}`, `{"seq":-1}`, `{"name":"other"}`, `{"offset":-1}`)
	if g.chance(10) {
		r.body, r.headers = "", []string{"Nats-Required-Api-Level: " + pick(g, "1", "99", "x")}
	}
	g.call(r)
}
