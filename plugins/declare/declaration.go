package declare

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/option"
)

// declaration is a declared stream or consumer. A bucket or an object store is the stream that holds it. It is
// immutable once its plan is complete.
type declaration struct {
	settings *option.Settings
	stream   string
	consumer string // empty for a stream
	// fields are those that were written, without the metadata, as the server stores them. One that it omits is nil.
	fields   document
	metadata map[string]string
	// defaults are the further fields of a new object.
	defaults document
	digest   string

	// Of a stream:
	config    api.StreamConfig // of a new one, with the server's defaults
	consumers []*declaration
}

// name is unique within an account.
func (d *declaration) name() string {
	if d.consumer == "" {
		return d.stream
	}
	return d.stream + "/" + d.consumer
}

// objects returns a stream and its consumers.
func (d *declaration) objects() []*declaration { return append([]*declaration{d}, d.consumers...) }

// newDeclaration takes the fields of the API from a block.
func newDeclaration(s *option.Settings, stream string, defaults document) *declaration {
	d := &declaration{settings: s, stream: stream, fields: documentOf(s), defaults: defaults}
	d.metadata = make(map[string]string)
	maps.Copy(d.metadata, s.StringMap("metadata"))
	if store, set := d.fields["store"].(string); set {
		d.metadata[api.StoreKey] = store
	}
	for _, own := range []string{"name", "account", "template", "store", "consumers", "metadata"} {
		delete(d.fields, own)
	}
	for _, alwaysZero := range []string{"sealed", "template_owner", "direct", "sourcing"} {
		delete(d.fields, alwaysZero)
	}
	return d
}

// The defaults below are those of natscli.

func newStream(s *option.Settings) *declaration {
	name := s.String("name")
	d := newDeclaration(s, name, document{"name": name, "allow_direct": true})
	for _, block := range s.Blocks("consumers") {
		d.consumers = append(d.consumers, newConsumer(block, name))
	}
	return d
}

func newConsumer(s *option.Settings, stream string) *declaration {
	name := s.String("name")
	d := newDeclaration(s, stream, document{"name": name, "durable_name": name, "ack_policy": "explicit"})
	d.consumer = name
	if until, set := d.fields["pause_until"]; set { // no update changes it
		d.defaults["pause_until"] = until
		delete(d.fields, "pause_until")
	}
	if s.Has("filter_subject") != s.Has("filter_subjects") { // either form replaces the other
		d.fields["filter_subject"] = s.String("filter_subject")
		d.fields["filter_subjects"] = s.Strings("filter_subjects")
	}
	return d
}

func newBucket(s *option.Settings) *declaration {
	name := s.String("name")
	d := newContainer(s, "KV_"+name, "$KV."+name+".>")
	d.defaults["deny_delete"] = true
	d.defaults["max_msgs_per_subject"] = 1
	d.fields.rename("history", "max_msgs_per_subject")
	d.fields.rename("max_value_size", "max_msg_size")
	d.fields.rename("limit_marker_ttl", "subject_delete_marker_ttl")
	return d
}

func newObjectStore(s *option.Settings) *declaration {
	name := s.String("name")
	return newContainer(s, "OBJ_"+name, "$O."+name+".C.>", "$O."+name+".M.>")
}

// newContainer returns the stream of a bucket or an object store.
func newContainer(s *option.Settings, stream string, subjects ...string) *declaration {
	d := newDeclaration(s, stream, document{
		"name": stream, "subjects": subjects, "discard": "new", "allow_rollup_hdrs": true, "allow_direct": true,
	})
	if s.Has("compression") {
		d.fields["compression"] = api.NoCompression
	}
	if s.Bool("compression") {
		d.fields["compression"] = api.S2Compression
	}
	return d
}

// completeStream checks a stream as the server would, and brings its fields into the server's form.
func (d *declaration) completeStream(maxWindow time.Duration, others map[string]*declaration) error {
	origin := func(name string) *api.StreamConfig {
		if other := others[name]; other != nil {
			return &other.config
		}
		return nil
	}
	c := &d.config
	if c.MirrorDirect && c.Mirror == nil {
		return errors.New("mirror_direct needs a mirror")
	}
	rules := &api.StreamRules{MaxWindow: maxWindow, Stream: origin}
	return d.normalize(c, func() error { return cmp.Or(c.CheckKeys(), c.Complete(rules), c.CheckFilters()) })
}

// completeConsumers is completeStream for the consumers of a stream, whose problems it adds to report.
func (d *declaration) completeConsumers(report *option.Report) {
	place := &api.ConsumerPlace{Stream: &d.config}
	earlier := make(map[string]*api.ConsumerConfig)
	for _, consumer := range d.consumers {
		c := new(api.ConsumerConfig)
		err := convert(consumer.over(consumer.defaults), c)
		if err == nil {
			err = consumer.normalize(c, func() error {
				return cmp.Or(c.CheckKeys(), c.Complete(place, false), c.Check(place))
			})
		}
		switch {
		case earlier[consumer.consumer] != nil:
			err = errors.New("it is declared twice")
		case err == nil && d.config.Retention == api.WorkQueueRetention:
			err = c.CheckWorkQueue(maps.Values(earlier))
		}
		if err != nil {
			report.Errorf(consumer.settings.PosOf("name"), "consumer %q: %v", consumer.consumer, err)
		}
		earlier[consumer.consumer] = c
	}
}

// accountPlaceholder is what account templates replace, and declarations do not.
var accountPlaceholder = regexp.MustCompile(`\{\{\s*[aA]ccount\s*\(\s*\)\s*\}\}`)

// normalize takes the values of the declared fields from a configuration of the API, after complete has filled in its
// defaults. So they equal what the server reports. It refuses a value that the server would overrule.
func (d *declaration) normalize(config any, complete func() error) error {
	var written, completed document
	if err := cmp.Or(convert(config, &written), complete(), convert(config, &completed)); err != nil {
		return err
	}
	if accountPlaceholder.MatchString(fmt.Sprint(written)) {
		return errors.New("{{account()}} has no meaning here: each account has its own subjects")
	}
	for _, name := range slices.Sorted(maps.Keys(d.fields)) {
		_, isSwitch := d.fields[name].(bool)
		number, isNumber := written[name].(json.Number)
		isFixed := isSwitch || isNumber && number != "0"
		if isFixed && !reflect.DeepEqual(written[name], completed[name]) {
			return fmt.Errorf("%s contradicts its other settings, and the server would overrule it", name)
		}
		d.fields[name] = completed[name]
	}
	d.digest = digestOf(d.fields, d.metadata)
	return nil
}

// over returns a configuration with the declared values, and otherwise those of base.
func (d *declaration) over(base document) document {
	next := maps.Clone(base)
	maps.Copy(next, d.fields)
	maps.DeleteFunc(next, func(_ string, value any) bool { return value == nil })
	entries := map[string]any{}
	maps.Copy(entries, base.metadata())
	for key, value := range d.metadata {
		entries[key] = value
	}
	entries[api.DeclaredKey] = d.digest
	next["metadata"] = entries
	return next
}

// differences returns the names of the declared fields that have other values in a configuration.
func (d *declaration) differences(current document) (names []string) {
	for name, value := range d.fields {
		if !reflect.DeepEqual(value, current[name]) {
			names = append(names, name)
		}
	}
	for key, value := range d.metadata {
		if current.metadata()[key] != value {
			names = append(names, fmt.Sprintf("metadata %q", key))
		}
	}
	slices.Sort(names)
	return names
}
