package streams

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/sdk/storage"
)

// maxNamedStreams is how many streams a message names.
const maxNamedStreams = 10

func isJetStream(n engine.Name) bool { return kindModules[n.Kind] == "jetstream" }

func isStreaming(n engine.Name) bool { return kindModules[n.Kind] == "streaming" }

// describeStreams names streams in a message. It returns "" if there are none.
func describeStreams(streams []engine.Name) string {
	var names []string
	for _, n := range streams {
		if isStreaming(n) {
			names = append(names, "the data of NATS Streaming")
		} else {
			names = append(names, fmt.Sprintf("stream %q", diagnosis.StreamName(n.Account, n.Stream)))
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if more := len(names) - maxNamedStreams; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamedStreams], ", "), more)
	}
	return strings.Join(names, ", ")
}

// volatileCondition reports the streams with file storage that have stayed in a volatile store although the default
// store is persistent now.
func volatileCondition(h streamhost.Host, name string) diagnosis.Condition {
	isVolatile := func(s *store.Store) bool { return s != nil && s.Description().Capabilities&storage.Persistent == 0 }
	e, target := h.Engine(), h.Stores().NameOf(store.Default)
	if e == nil || !isVolatile(h.Stores().Store(name)) || isVolatile(h.Stores().Store(target)) {
		return diagnosis.Of(nil)
	}
	var left []engine.Name
	for _, s := range e.StreamsOfKind("js") {
		if s.Settings().Store == name && hasFileStorage(s) {
			left = append(left, s.Name())
		}
	}
	if len(left) == 0 {
		return diagnosis.Of(nil)
	}
	summary := "is volatile, so the next restart loses " + describeStreams(left)
	if slices.ContainsFunc(h.Stores().Moves(), func(move store.PlannedMove) bool { return move.From == name }) {
		// A failure would stop the rollout that the move waits for.
		return diagnosis.Condition{State: diagnosis.Serving, Summary: summary, Advice: "Let its move finish first."}
	}
	return diagnosis.Wait("a move", summary,
		"Name it in `move_from` of a persistent store and reload, or run `"+h.Stores().MoveCommand(name, target)+"`.")
}

func hasFileStorage(s *engine.Stream) bool {
	var config struct{ Storage string }
	// In a cluster, a version follows the JSON text. A stream that is being restored has no configuration yet.
	err := json.NewDecoder(bytes.NewReader(s.Config())).Decode(&config)
	return err == nil && config.Storage == "file"
}
